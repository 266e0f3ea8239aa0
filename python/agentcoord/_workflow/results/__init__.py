"""Saves the result of a step, and restores its type. It's imported on first use, to keep startup fast."""
