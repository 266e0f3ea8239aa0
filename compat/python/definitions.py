"""A program that uses definitions. Both type checkers have to find each mistake in it, or they report its comment."""
# pyright: reportUnnecessaryTypeIgnoreComment=true

import asyncio

from agentcoord import CoordinationClient, Definition, Fatal, NewTask, Task, TaskOutcome, aio, define

cleaned: list[tuple[str, str]] = []


def apologize(task: Task, text: str, ended: TaskOutcome) -> None:
    cleaned.append((text, ended.status))


@define(name="count-words", max_attempts=2, timeout=600, cleanup=apologize)
def count(task: Task, text: str) -> int:
    if not text:
        raise Fatal("there are no words")
    return len(text.split())


@define()
async def greet(task: aio.Task) -> str:
    return task.client.name


async def greet_once() -> str:
    async with aio.CoordinationClient.session("heron") as coord:
        task_id = await coord.create_task(greet.new())
        await coord.work(greet, until_empty=True)
        return greet.result(await coord.wait_task(task_id))


def make_mistakes(outcome: TaskOutcome) -> None:
    count.new(7)  # type: ignore[call-overload]
    count.new()  # type: ignore[call-overload]
    count.new("fish", max_attempts="two")  # type: ignore[call-overload]
    greet.new("Ada")  # type: ignore[call-overload]
    count.result(outcome).upper()  # type: ignore[attr-defined]
    print(greet.result(outcome) + 1)  # type: ignore[operator]


with CoordinationClient.session("amber") as coord:
    counter: Definition[str, int] = count
    new: NewTask = counter.new("one fish", key="fish", rerun=True, group="texts", replace=True)
    coord.create_tasks([new, count.new("")])
    coord.work([count], until_empty=True)

    assert count.result(coord.wait_task(coord.tasks.find("fish"))) == 2
    assert cleaned == [("", "failed")]

assert asyncio.run(greet_once()) == "heron"
