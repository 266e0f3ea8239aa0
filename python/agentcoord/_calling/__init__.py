"""What it takes to call a definition: its parameters, its module, and a session to create its tasks in."""
