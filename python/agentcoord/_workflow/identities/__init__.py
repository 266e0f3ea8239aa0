"""What tells one call of a step's function from another."""
