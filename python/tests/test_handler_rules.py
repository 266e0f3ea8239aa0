"""Runs the wrong and the right example of each rule for a handler, from the guide to workflows."""

import re
import textwrap
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

from agentcoord import Fatal
from journeys import Service, finish

GUIDE = (Path(__file__).parents[2] / "docs/guides/workflows.md").read_text()
PAIRS = re.findall(r"```python\n(# Wrong.*?)(# Right.*?)```", GUIDE, re.DOTALL)


def load(rule, version, **variables):
    """Returns a handler whose body is the "wrong" or the "right" example of a rule."""
    body = PAIRS[rule - 1][["wrong", "right"].index(version)]
    variables |= {"question": "Why?", "Fatal": Fatal, "TemporaryDirectory": TemporaryDirectory}
    exec("def handler(task):\n" + textwrap.indent(body, "    "), variables)
    return variables["handler"]


def ask(coord, rule, version, failures=0):
    """Runs an example that asks a model, and returns the task and how often the model was called."""
    model = Service(model=failures)
    pages = [SimpleNamespace(id=17, text="one"), SimpleNamespace(id=4, text="two")]
    handler = load(rule, version, ask_model=lambda _: model("model"), pages=pages)
    return finish(coord, handler), len(model.calls)


def test_every_rule_has_a_pair():
    assert len(PAIRS) == len(re.findall(r"^### \d\. ", GUIDE, re.MULTILINE)) == 6


def test_a_draft_outside_a_step_is_paid_for_twice(coord):
    task, calls = ask(coord, 1, "wrong")
    assert (task.status, calls) == ("failed", 2)
    assert "payload" in task.error

    task, calls = ask(coord, 1, "right")
    assert (task.status, calls) == ("completed", 1)


def test_a_repeated_name_fails_the_task(coord):
    task, calls = ask(coord, 2, "wrong")
    assert (task.status, calls) == ("failed", 1)
    assert "summary" in task.error

    task, calls = ask(coord, 2, "right")
    assert (task.status, calls) == ("completed", 2)


def test_a_caught_error_is_not_retried(coord):
    def list_approved():
        return {coord.approvals.get(request.id).payload for request in coord.approvals.list(status="approved")}

    task, calls = ask(coord, 3, "wrong", failures=1)
    assert (task.status, calls, list_approved()) == ("completed", 1, {""})

    task, calls = ask(coord, 3, "right", failures=1)
    assert (task.status, calls, list_approved()) == ("completed", 2, {"", "model 2"})


def load_trip(version, service, *, is_sold_out=False):
    def book_flight():
        flight = service("flight")
        return None if is_sold_out else flight

    return load(
        4,
        version,
        book_hotel=lambda: service("hotel"),
        book_flight=book_flight,
        cancel_hotel=lambda _: service("cancel"),
    )


def test_an_error_that_escapes_after_an_undo_is_not_retried(coord):
    service = Service(flight=1)
    assert finish(coord, load_trip("wrong", service)).status == "failed"
    assert service.calls == ["hotel", "flight", "cancel"]

    service = Service(flight=1)
    assert finish(coord, load_trip("right", service)).status == "completed"
    assert service.calls == ["hotel", "flight", "flight"]


def test_a_trip_that_was_undone_stays_undone(coord):
    service = Service(cancel=1)
    book_trip = load_trip("right", service, is_sold_out=True)

    task_id = coord.create_task("trip", backoff=0.001)
    for _ in range(2):
        assert finish(coord, book_trip, task_id).error == "the flight is sold out"
        assert service.calls == ["hotel", "flight", "cancel", "cancel"]
        coord.retry_task(task_id)


def test_cleanup_around_steps_loses_their_files(coord):
    def list_indexed(version):
        service = Service(index=1)
        indexed = []

        def download(folder):
            Path(folder, "page.html").touch()

        def index(folder):
            service("index")
            indexed.extend(path.name for path in Path(folder).iterdir())

        assert finish(coord, load(5, version, download=download, index=index)).status == "completed"
        return indexed

    assert list_indexed("wrong") == []
    assert list_indexed("right") == ["page.html"]


def test_a_wait_under_a_lock_fails_the_task(coord):
    service = Service()

    task = finish(coord, load(6, "wrong", update_prices=lambda: service("update")))
    assert (task.status, service.calls) == ("failed", [])
    assert "lock" in task.error

    task = finish(coord, load(6, "right", update_prices=lambda: service("update")))
    assert (task.status, service.calls) == ("completed", ["update"])
