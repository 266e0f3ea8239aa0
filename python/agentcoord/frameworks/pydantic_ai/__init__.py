"""Makes a Pydantic AI agent durable."""

try:
    from ._capability import Durable
except ImportError as error:
    hint = "install agentcoord with its `pydantic-ai` extra, which needs Python 3.11 or newer"
    raise ImportError(f"{error}; {hint}") from error

__all__ = ["Durable"]
