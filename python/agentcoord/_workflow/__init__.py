"""What happens inside a handler: its steps and waits, their saved results and failures, and their telemetry."""
