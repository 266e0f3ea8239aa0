"""`@step` saves the model calls and tools of a crew."""

import os

# CrewAI reads some of these as it's imported.
os.environ.update(CREWAI_DISABLE_TELEMETRY="true", CREWAI_DISABLE_VERSION_CHECK="true", CREWAI_TRACING_ENABLED="false")

from agentcoord import step
from crewai import Agent, Crew, Task
from crewai.llms.providers.openai.completion import OpenAICompletion
from crewai.tools import tool
from openai.types.chat import ChatCompletionMessageFunctionToolCall
from refund_job import PROMPT, Job, look_up, refund

pytest_plugins = ["scripted_model"]


class DurableLLM(OpenAICompletion):
    # CrewAI also passes its agent and its task, which have random IDs.
    @step(key=lambda self, messages, *args, **options: (self.model, messages))
    def call(self, messages, *args, **options) -> str | list[ChatCompletionMessageFunctionToolCall]:
        return super().call(messages, *args, **options)


def run_crew(tools):
    llm = DurableLLM(model="gpt-4o", max_retries=0)
    # A retry by CrewAI would start the job again, with new calls.
    agent = Agent(role="Support", goal="Help", backstory="Patient", llm=llm, tools=tools, max_retry_limit=0)
    return Crew(agents=[agent], tasks=[Task(description=PROMPT, expected_output="A reply", agent=agent)]).kickoff().raw


def test_no_saved_call_is_repeated(home, llm):
    Job(llm).check(lambda task: run_crew([tool(look_up), tool(refund)]))


def test_a_tool_can_wait_before_its_step(home, llm):
    def run_agent(task):
        @tool("refund")
        def refund_if_approved(order: str, cents: int) -> str:
            """Pays a customer back."""
            task.approval("refund", f"Refund {order}?")
            return refund(order, cents)

        return run_crew([tool(look_up), refund_if_approved])

    Job(llm).check(run_agent)
