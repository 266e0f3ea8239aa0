"""Adapters that make an agent durable. Each one needs the extra that is named after its framework."""
