"""The main methods have examples, which run with both clients."""

import ast
import asyncio
import inspect
import re

import pytest
from agentcoord import CoordinationClient, aio, blocking
from journeys import finish

SESSION_METHODS = [
    "claim_task",
    "create_task",
    "inbox",
    "limiter",
    "lock_file",
    "log_decision",
    "pause_tasks",
    "post_thread",
    "request_approval",
    "schedule",
    "semaphore",
    "session",
    "wait_task",
    "work",
]
WORKFLOW_METHODS = ["approval", "receive", "step", "subtasks"]

pytestmark = pytest.mark.parametrize("client", [blocking, aio], ids=["blocking", "asyncio"])


@pytest.fixture
def coord(home):
    with CoordinationClient.session("amber") as session:
        yield session


def run_example(client, method, **variables):
    """Runs the example in a method's docstring, and returns its variables."""
    [source] = re.findall(r"```python\n(.*?)```", inspect.getdoc(method), re.DOTALL)
    code = compile(source, method.__name__, "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    variables |= {name: getattr(client, name) for name in client.__all__}

    async def ask_model(prompt):
        return prompt.upper()

    async def run_with_asyncio():
        async with aio.CoordinationClient.session("example") as coord:
            variables.update(coord=coord, ask_model=ask_model)
            if coroutine := eval(code, variables):
                await coroutine

    if client is aio:
        asyncio.run(run_with_asyncio())
    else:
        with CoordinationClient.session("example") as coord:
            variables.update(coord=coord, ask_model=str.upper)
            exec(code, variables)
    return variables


@pytest.mark.parametrize("name", SESSION_METHODS)
def test_the_example_for_a_session_method_runs(coord, client, name):
    finished = coord.create_task("Finished")
    coord.claim_task().complete("done")
    ready = coord.create_task("Reply", tags="draft", max_attempts=1)
    with CoordinationClient.session("example"):
        coord.post_thread("Hello", "Welcome", to="example")

    run_example(client, getattr(client.CoordinationClient, name), task_id=finished)

    if name in {"claim_task", "work"}:
        assert coord.wait_task(ready, timeout=0).result() == "REPLY"


def test_the_example_for_a_temporary_workspace_runs(home, client):
    run_example(client, client.TempWorkspace.session)


@pytest.mark.parametrize("name", WORKFLOW_METHODS)
def test_the_example_handler_completes_its_task(coord, client, name):
    handler = run_example(client, getattr(client.Task, name))["handle"]
    task_id = coord.create_task("Energy")
    coord.send_to_task(task_id, "Why?")

    finish(coord, handler, task_id)

    assert coord.wait_task(task_id).result().isupper()
