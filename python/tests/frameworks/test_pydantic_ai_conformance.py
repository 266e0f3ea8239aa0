"""Pydantic AI's own conformance suite for durable engines, on a real worker."""

from dataclasses import replace

import pytest
from agentcoord import Fatal, aio
from agentcoord.frameworks.pydantic_ai import Durable
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun


class Placeholder(AbstractCapability):
    """The suite wants a capability when it builds an agent, whereas users pass `Durable` to each run."""

    # The suite would skip its test of concurrent tool calls, which we do tell apart.
    engine_spec = replace(Durable.engine_spec, steps_identified_by_start_order=False)


class Engine:
    name = "AgentCoord"
    durability = Placeholder

    def __init__(self, coord):
        self.coord = coord

    async def run(self, agent, prompt):
        self.agent, self.prompt = agent, prompt
        self.task_id = await self.coord.create_task(prompt)
        return await self.work()

    async def recover(self, run, *, after=None):
        await self.coord.retry_task(self.task_id, from_step=None if after is None else run.units[after])
        return await self.work()

    async def work(self):
        outputs = []

        async def handle(task):
            try:
                outputs.append((await self.agent.run(self.prompt, capabilities=[Durable(task, "run")])).output)
            except Exception as error:
                outputs.append(error)
            raise Fatal("only a failed task can be run again")

        await self.coord.work(handle, limit=1)
        steps = await self.coord.tasks.steps(self.task_id)
        return EngineRun(self.task_id, outputs[0], [step.name for step in steps])


@pytest.fixture
def anyio_backend():
    return "asyncio"


class TestConformance(DurableEngineSuite):
    @pytest.fixture
    async def engine(self, workspace, monkeypatch):
        monkeypatch.setenv("PYDANTIC_AI_REQUIRE_CONFORMANCE_EXTRAS", "1")
        async with aio.CoordinationClient.session("worker") as coord:
            yield Engine(coord)
