"""The Python side of the native module: converts the arguments of its calls, and waits for their results."""
