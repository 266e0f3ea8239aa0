"""Removes a false start from a step's stream, such as a retry loop inside the step leaves behind."""

from __future__ import annotations

from .. import _json, _native

# A step may keep emitting for days, and no result is longer than this.
_MAX_LENGTH = 8 << 20


class Streams:
    """What the running steps have emitted in their current tries."""

    def __init__(self, task: _native.Task) -> None:
        self._task = task
        self._steps: dict[str | None, _Emitted] = {}

    def emit(self, step: str | None, value: object) -> None:
        json = _json.encode("value", value, has_shape=False) or "null"
        self._task.emit(step, json)

        emitted = self._steps.get(step) or self._steps.setdefault(step, _Emitted())
        emitted.length += len(json)
        if emitted.length > _MAX_LENGTH:
            return
        if isinstance(value, str):
            emitted.text.append(value)
        else:
            emitted.others.append(json)

    def forget(self, step: str) -> None:
        self._steps.pop(step, None)

    def finish(self, step: str, result: object) -> None:
        """Replaces the step's text with its result, if the text merely ends with that. Other values are sent again."""
        emitted = self._steps.pop(step, None)
        if emitted is None or emitted.length > _MAX_LENGTH or not isinstance(result, str) or not result:
            return

        text = "".join(emitted.text)
        if len(text) > len(result) and text.endswith(result):
            self._task.withdraw_values(step)
            for json in [*emitted.others, _json.convert("value", result).text]:
                self._task.emit(step, json)


class _Emitted:
    def __init__(self) -> None:
        self.text: list[str] = []
        self.others: list[str] = []
        """The JSON of the values that aren't strings."""
        self.length = 0
