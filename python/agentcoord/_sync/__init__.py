# Generated from _async/__init__.py by `cargo xtask docs`. Don't edit it.
"""Parts of the blocking client."""
