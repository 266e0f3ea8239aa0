"""What earlier runs of the handler have saved for one run of an agent, and how far a replay has followed that."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ._names import END, ERROR, is_milestone, is_reply


class Trail:
    def __init__(self, saved: Mapping[str, Sequence[str]], failed: Iterable[str]) -> None:
        self.saved = saved
        """The saved calls, in order. An approval comes with its ID."""
        self.failed = set(failed)
        """The steps with a failure to replay."""
        self.is_finished = END in saved
        self.is_over = self.is_finished or ERROR in self.failed
        """Whether the handler has gone on with the run's result or its error."""
        self._unreached = {*saved, *self.failed}

    def has(self, name: str) -> bool:
        return name in self.saved or name in self.failed

    def is_ahead(self, name: str) -> bool:
        return name in self._unreached

    def reach(self, name: str) -> None:
        self._unreached.discard(name)

    def count_replies_ahead(self) -> int:
        return sum(map(is_reply, self._unreached))

    def has_streamed_replies(self) -> bool:
        return any(is_reply(name) and "-stream" in name for name in self.saved)

    def find_missed(self, before: str | None = None) -> str | None:
        """Returns the first milestone that the replay hasn't reached, of those saved before a call, or else of all."""
        for name in self.saved:
            if name == before:
                break
            if name in self._unreached and is_milestone(name):
                return name
        return None

    def find_missed_by_tool(self) -> str | None:
        """Like `find_missed`, but leaves out the tools of the last reply, which may start in any order."""
        last_reply = next(filter(is_reply, reversed(list(self.saved))), None)
        if last_reply is None:
            return None
        return self.find_missed(last_reply) or (last_reply if self.is_ahead(last_reply) else None)
