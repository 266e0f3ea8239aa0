"""A job for an agent on any framework, whose model calls and tools are `@step` functions."""

import asyncio
import inspect

from agentcoord import step
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest

PROMPT = "Refund the cheaper order."
SCRIPT = [
    [{"tool": "look_up", "input": {"order": order}} for order in "AB"],
    {"tool": "refund", "input": {"order": "B", "cents": 250}},
]
OUTAGE = (500, {}, {"message": "the model is down"})

effects = []


@step
def look_up(order: str) -> str:
    """Finds an order."""
    effects.append(f"found {order}")
    return f"found {order}"


@step
def refund(order: str, cents: int = 100) -> str:
    """Pays a customer back."""
    effects.append(f"refunded {cents} for {order}")
    return f"refunded {cents} for {order}"


class Requests(list):
    """The requests that the model has answered. It goes down when it's first told about the refund."""

    def __init__(self, llm):
        self.llm, self.refused = llm, []

    def append(self, body):
        if b"refunded 250" in body and not self.refused:
            self.llm.refusal = OUTAGE
        if self.llm.refusal:
            self.refused.append(body)
        else:
            super().append(body)


class Job:
    """Each run of its handler brings the model back up."""

    def __init__(self, llm):
        self.llm, self.answers = llm, []
        llm.scripts[PROMPT], llm.requests = SCRIPT, Requests(llm)
        effects.clear()

    def check(self, run_agent):
        """Takes an agent through an attempt that fails at its last model call, and then through a wait."""
        if inspect.iscoroutinefunction(run_agent):
            result = asyncio.run(self._run_async(run_agent))
        else:
            result = self._run(run_agent)

        assert result == "done"
        assert len(self.answers) > 1 and set(self.answers) == {"done"}
        assert self.llm.requests.refused
        assert len(self.llm.requests) == len(SCRIPT) + 1
        assert sorted(effects) == ["found A", "found B", "refunded 250 for B"]
        # The last request was built from saved results.
        assert self.llm.results[PROMPT] == ["found A", "found B", "refunded 250 for B"]
        self._check_tools()

    def _run(self, run_agent):
        def handle(task):
            self.llm.refusal = None
            self.answers.append(answer := run_agent(task))
            task.approval("review", "Send this answer?")
            return answer

        with WorkflowTest(handle) as test:
            test.start()
            while test.task().status == "scheduled":
                test.approve()
            return test.result()

    async def _run_async(self, run_agent):
        async def handle(task):
            self.llm.refusal = None
            self.answers.append(answer := await run_agent(task))
            await task.approval("review", "Send this answer?")
            return answer

        async with AsyncWorkflowTest(handle) as test:
            await test.start()
            while (await test.task()).status == "scheduled":
                await test.approve()
            return await test.result()

    def _check_tools(self):
        """The framework has described them to the model from their signatures and docstrings."""
        tools = {tool["function"]["name"]: tool["function"] for tool in self.llm.tools[PROMPT]}
        parameters = tools["refund"]["parameters"]["properties"]
        assert {name: schema["type"] for name, schema in parameters.items()} == {"order": "string", "cents": "integer"}
        assert "Pays a customer back." in tools["refund"]["description"]
