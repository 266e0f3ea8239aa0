"""What a task's handler has done in all its runs. It's kept in a file, so that it outlives a killed worker."""

import json
import time
from pathlib import Path
from typing import Any, NamedTuple


class Entry(NamedTuple):
    time: float
    run: int
    kind: str
    name: str | None
    value: Any


def read_journal(task_id):
    path = Path(f"{task_id}.journal")
    return [Entry(*json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []


def append_entry(task_id, run, kind, name, value):
    entry = Entry(time.time(), run, kind, name, value)
    with open(f"{task_id}.journal", "a") as file:
        print(json.dumps(entry), file=file)
    return entry
