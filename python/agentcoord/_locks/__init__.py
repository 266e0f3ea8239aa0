"""What both clients add to a lock: the `locks` decorator, and checks for a lock that protects nothing."""
