"""The seeds of the randomized tests, which are chosen as they are in Rust."""

import os


def first_seed(default):
    """Returns the seed to replay, or else the fresh one that a nightly run has chosen."""
    return int(os.environ.get("AGENTCOORD_TEST_SEED", os.environ.get("AGENTCOORD_SOAK_SEED", default)))
