"""Runs the handlers of `work`, in threads or on an event loop, and decides how each of their tasks ends."""
