"""Checks a finished task against the model, and checks what its runs have in common."""

import itertools
from collections import defaultdict

from .model import Model, require


def check_task(driver, journal):
    """Raises `Violation` if the task has broken a rule."""
    task, gives_up = driver.task, driver.program["gives_up"]
    require(not driver.has_stuck, f"the task got stuck, with {task.waiting_for}")
    has_ended_well = "as planned" in (task.error or "") if gives_up else task.status == "completed"
    require(has_ended_well, f"the task is {task.status}: {task.error}")
    allowed = ["ordinary retry", "without receiving"]
    require(all(any(part in text for part in allowed) for text in task.warnings), f"it has warnings: {task.warnings}")

    runs = defaultdict(list)
    for entry in journal:
        runs[entry.run].append(entry)
    model = Model(driver, journal)
    result = [entry.value for entry in journal if entry.kind == "finished"][-1] if gives_up else task.result
    require(result == model.result, f"its result is {result}, rather than {model.result}")

    check_replays(runs, model)
    check_steps(journal, runs)
    check_messages(driver, model)
    check_withdrawals(driver, journal, model)
    check_state(task, journal, model)


def check_replays(runs, model):
    """Every run gets the same outcomes in the same order, for as far as it goes."""
    expected = [outcome for outcome in model.result if outcome[0] in model.waits]
    for number, run in runs.items():
        entries = itertools.takewhile(lambda entry: entry.kind != "finished", run)
        outcomes = [[entry.name, entry.value] for entry in entries if entry.kind == "outcome"]
        require(outcomes == expected[: len(outcomes)], f"run {number} got {outcomes}, but the last one got {expected}")


def check_steps(journal, runs):
    """A step only repeats if it has failed or been cut short, and no wait ever cuts it short."""
    saved, delivered, running = set(), set(), defaultdict(set)
    for entry in journal:
        match entry.kind:
            case "called":
                require(entry.name not in saved, f"{entry.name} was called again after it had been saved")
                running[entry.run].add(entry.name)
            case "failed":
                running[entry.run].remove(entry.name)
            case "interrupted":
                require(entry.value, f"{entry.name} was cancelled, although no error was ending the run")
                running[entry.run].remove(entry.name)
            case "returned":
                running[entry.run].remove(entry.name)
                if not any(is_cut_short(entry.name, other) for other in runs[entry.run]):
                    saved.add(entry.name)
            case "result":
                saved.add(entry.name)
            case "outcome" if entry.name not in delivered:
                require(not running[entry.run], f"{entry.name} was delivered while {running[entry.run]} was running")
                delivered.add(entry.name)


def is_cut_short(step, entry):
    return entry.kind == "killed" or (entry.kind, entry.name) == ("cancelled", step)


def check_messages(driver, model):
    expected, unread = [message.value for _, message in model.unread], driver.task.unread_messages
    # A task that fails keeps what its waits had just taken, for a retry by hand.
    if driver.program["gives_up"]:
        taken = [step.result for step in driver.list_waits() if step.name not in model.delivered]
        expected = [message for message in expected if message not in taken]
    require(unread == expected, f"its unread messages are {unread}, rather than {expected}")


def check_withdrawals(driver, journal, model):
    """A wait asks once, and is only withdrawn once the handler has dropped it or finished."""
    for step in driver.list_waits():
        name, wait = driver.look_up(step)
        require(not driver.has_pending_target(step), f"{step.name} has left an approval or a subtask behind")
        require(len(driver.targets[step.name]) <= wait.get("count", 1), f"{step.name} has asked more than once")
        require(not step.is_withdrawn or name not in model.delivered, f"{step.name} was withdrawn and delivered")
        require(step.is_finished or step.is_withdrawn or driver.program["gives_up"], f"{step.name} is still open")

    for drop in (entry for entry in journal if entry.kind == "dropped"):
        is_kept = any(drop.time < seen.time and drop.name in seen.live for seen in driver.sightings)
        require(not is_kept, f"the task was suspended without withdrawing {drop.name}")


def check_state(task, journal, model):
    states = [entry.value for entry in journal if entry.kind in ("started", "reported")] + [task.state]
    numbers = [-1 if state is None else state for state in states]
    require(numbers == sorted(numbers), f"its state has moved backwards: {states}")
    require(task.state == model.state, f"its state is {task.state}, rather than {model.state}")
