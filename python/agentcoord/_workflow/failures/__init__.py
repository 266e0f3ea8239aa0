"""Saves the exception of a failed step, raises it again in a replay, and recognizes it when it escapes."""
