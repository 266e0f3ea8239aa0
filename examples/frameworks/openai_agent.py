"""An agent that edits files: `python openai_agent.py JOB`. You can run several at once."""

import os
import sys
from pathlib import Path

from agents import Agent, Runner, function_tool, set_default_openai_client, set_tracing_disabled
from openai import AsyncOpenAI

from agentcoord import CoordinationClient

if "OPENAI_BASE_URL" in os.environ:
    # A local server needs no key, but the SDK insists on one.
    os.environ.setdefault("OPENAI_API_KEY", "unused")
    # The SDK would still upload its traces to OpenAI.
    set_tracing_disabled(True)
set_default_openai_client(AsyncOpenAI(timeout=120, max_retries=10))

job = sys.argv[1]
with CoordinationClient.session(name="editor", working_on=job) as coord:

    @function_tool(failure_error_function=lambda _, error: str(error))
    @coord.locks("{path}", intent=job, wait=3)
    def edit_file(path: str, old: str, new: str) -> str:
        """Replaces `old` with `new` in a file."""
        text = Path(path).read_text()
        if text.count(old) != 1:
            return f"the text to replace must appear exactly once in {path}"
        Path(path).write_text(text.replace(old, new))
        return f"edited {path}"

    agent = Agent("Editor", instructions="Edit the files in this project.", tools=[edit_file])
    print(Runner.run_sync(agent, job).final_output)
