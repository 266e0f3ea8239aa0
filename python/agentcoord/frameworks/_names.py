"""Names the steps of one run of an agent. Unfinished tasks depend on these names, so they must never change."""

from __future__ import annotations

import hashlib
import re
from collections import Counter

END = "end-0"
"""The step that holds a finished run's result. Every other count starts at 1."""
ERROR = "error-0"
"""The step that fails with the error that has ended a run."""

# This leaves half of a step's name for the name of the run.
_MAX_LABEL_BYTES = 48

_REPLY = re.compile(r"model(-stream)?-\d+")
_REJECTION = re.compile(r"model(-stream)?-\d+-rejected")
# This includes a tool's approval. A few other calls have a digest too, but they only find or check tools.
_TOOL = re.compile(r"(?!needs-approval-|(\w+_toolset|mcp_server|capability)__).+-[0-9a-f]{8}-\d+")


class Names:
    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def peek(self, label: str, call_id: str | None) -> str:
        """Returns the name that the next such call would get."""
        label = _shorten(label, call_id)
        return f"{label}-{self._counts[label] + 1}"

    def take(self, label: str, call_id: str | None) -> str:
        name = self.peek(label, call_id)
        self._counts[_shorten(label, call_id)] += 1
        return name


def _shorten(label: str, call_id: str | None) -> str:
    # Concurrent tool calls can start in another order in a replay, so each one is counted separately.
    short_label = label.encode()[:_MAX_LABEL_BYTES].decode(errors="ignore")
    if call_id or short_label != label:
        digest = hashlib.sha256(f"{label}/{call_id}".encode()).hexdigest()
        return f"{short_label}-{digest[:8]}"
    return label


def switch_streaming(reply: str) -> str:
    """Returns the name that a reply has if it's streamed, or if it isn't."""
    return reply.replace("-stream", "") if "-stream" in reply else reply.replace("model", "model-stream")


def is_reply(name: str) -> bool:
    return bool(_REPLY.fullmatch(name))


def is_milestone(name: str) -> bool:
    """Returns whether a step is part of the conversation, so that a replay which misses it has taken another course."""
    return any(pattern.fullmatch(name) for pattern in (_REPLY, _REJECTION, _TOOL))
