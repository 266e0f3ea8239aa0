"""A workflow in each client. The type checkers also read this, to check that a step has its function's type."""

import asyncio

from agentcoord import CoordinationClient, NewTask, Task, aio


def split(text: str) -> list[str]:
    return text.split()


async def shout(text: str) -> str:
    return text.upper()


def write(task: Task) -> str:
    words = task.step("split", split, text=task.title)
    found = task.subtasks("shout", [NewTask(word, tags="word") for word in words], timeout=600)
    draft = " ".join(outcome.result() for outcome in found)
    verdict = task.approval("publish", "Publish it", payload=draft, expires_in=600)
    task.sleep("embargo", 0)
    return f"{draft}, {verdict.note}"


async def handle_word(task: aio.Task) -> str:
    loud = await task.step("shout", shout, task.title)
    words = await task.step("split", split, loud.strip())
    return words[0]


async def work_on_words() -> None:
    async with aio.CoordinationClient.session("helper") as helper:
        await helper.work(handle_word, "word", until_empty=True)


with CoordinationClient.session("writer") as coord:
    report = coord.create_task("two words", tags="report")
    coord.work(write, "report", limit=1)
    asyncio.run(work_on_words())
    coord.work(write, "report", limit=1)

    [request] = coord.approvals.list()
    coord.approvals.vote(request.id, "approve", by="ada", note="fine")
    coord.work(write, "report", until_empty=True)
    assert coord.wait_task(report).result() == "TWO WORDS, fine"
