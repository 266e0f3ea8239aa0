"""Runs the wrong and the right example of each rule for a handler, from the guide to workflows."""

import re
import textwrap
from pathlib import Path

from journeys import Service, finish

GUIDE = (Path(__file__).parents[2] / "docs/guides/workflows.md").read_text()
PAIRS = re.findall(r"```python\n(# Wrong.*?)(# Right.*?)```", GUIDE, re.DOTALL)


def load(rule, version, **variables):
    """Returns a handler whose body is the "wrong" or the "right" example of a rule."""
    body = PAIRS[rule - 1][["wrong", "right"].index(version)]
    variables |= {"question": "Why?"}
    exec("def handler(task):\n" + textwrap.indent(body, "    "), variables)
    return variables["handler"]


def ask(coord, rule, version):
    """Runs an example that asks a model, and returns the task and how often the model was called."""
    model = Service()
    return finish(coord, load(rule, version, ask_model=lambda _: model("model"))), len(model.calls)


def test_every_rule_has_a_pair():
    assert len(PAIRS) == len(re.findall(r"^### \d\. ", GUIDE, re.MULTILINE)) == 3


def test_a_draft_outside_a_step_is_paid_for_twice(coord):
    task, calls = ask(coord, 1, "wrong")
    assert (task.status, calls) == ("failed", 2)
    assert "payload" in task.error

    task, calls = ask(coord, 1, "right")
    assert (task.status, calls) == ("completed", 1)


def test_a_change_to_an_argument_stops_the_replay(coord):
    def check_out(version):
        charged = []
        functions = {"change_total": lambda order: order.update(total=70), "work_out_total": lambda order: 70}

        def handle(task):
            load(2, version, order={"total": 100}, charge=charged.append, **functions)(task)

        return finish(coord, handle), charged

    task, charged = check_out("wrong")
    assert (task.status, charged) == ("failed", [])
    assert "step `coupon` changed `order`" in task.error

    task, charged = check_out("right")
    assert (task.status, charged) == ("completed", [70])


def test_a_wait_under_a_lock_fails_the_task(coord):
    service = Service()

    task = finish(coord, load(3, "wrong", update_prices=lambda: service("update")))
    assert (task.status, service.calls) == ("failed", [])
    assert "lock" in task.error

    task = finish(coord, load(3, "right", update_prices=lambda: service("update")))
    assert (task.status, service.calls) == ("completed", ["update"])
