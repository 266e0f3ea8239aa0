"""The Python side of `agentcoord worker`. Its supervisor is in `crates/agentcoord-work/src/python/`."""
