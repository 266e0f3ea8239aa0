"""Makes an agent from the OpenAI Agents SDK durable."""

try:
    from ._run import run_durably
except ImportError as error:
    raise ImportError(f"{error}; install agentcoord with its `openai-agents` extra") from error

__all__ = ["run_durably"]
