"""`@step` saves the model calls and tools of an AutoGen agent."""

from agentcoord import step
from autogen_agentchat.agents import AssistantAgent
from autogen_agentchat.teams import RoundRobinGroupChat
from autogen_core.models import CreateResult
from autogen_ext.models.openai import OpenAIChatCompletionClient
from refund_job import PROMPT, Job, look_up, refund

pytest_plugins = ["scripted_model"]


class DurableClient(OpenAIChatCompletionClient):
    @step
    async def create(self, messages, **options) -> CreateResult:
        return await super().create(messages, **options)


def build_agent():
    client = DurableClient(model="gpt-4o-2024-08-06", max_retries=0)
    return AssistantAgent("support", client, tools=[look_up, refund], max_tool_iterations=5)


def test_no_saved_call_is_repeated(home, llm):
    async def run_agent(task):
        return (await build_agent().run(task=PROMPT)).messages[-1].content

    Job(llm).check(run_agent)


def test_no_saved_call_is_repeated_in_a_team(home, llm):
    async def run_team(task):
        team = RoundRobinGroupChat([build_agent()], max_turns=1)
        return (await team.run(task=PROMPT)).messages[-1].content

    Job(llm).check(run_team)
