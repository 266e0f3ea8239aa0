"""Makes a Pydantic AI agent durable."""

try:
    from ._capability import Durable
except ImportError as error:
    raise ImportError(f"{error}; install agentcoord with its `pydantic-ai` extra") from error

__all__ = ["Durable"]
