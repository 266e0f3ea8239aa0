"""Generated handlers with concurrent waits and races.

The `driver` ends their waits at random, and notes when it has. The `model` then runs each handler without interruption,
in the real run's order, and checks that the rules allow that order.
"""
