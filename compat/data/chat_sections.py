"""A chat that a release leaves with one finished section, and waiting in the middle of another.

Each call of a section's or a step's function is printed, and a step's result says which phase made it.
"""

import sys

from agentcoord import CoordinationClient, Task

PHASE = sys.argv[1]


def call(name: str) -> str:
    print(name, flush=True)
    return f"{name} at {PHASE}"


def take_turn(task: Task, number: int) -> list[str]:
    call(f"turn-{number}")
    prompt = task.step(f"prompt-{number}", call, f"prompt-{number}")
    question = task.receive(f"question-{number}")
    return [prompt, question, task.step(f"answer-{number}", call, f"answer-{number}")]


def chat(task: Task) -> list[list[str]]:
    return [task.section(f"turn-{number}", take_turn, task, number) for number in range(2)]


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        session.send_to_task(session.create_task("chat"), "Hello")

    assert session.work(chat, limit=1).failed == 0
