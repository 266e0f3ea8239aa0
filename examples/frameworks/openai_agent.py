"""An agent that edits files: `python openai_agent.py JOB`. You can run several at once."""

import sys
from pathlib import Path

from agents import Agent, Runner, function_tool

from agentcoord import CoordinationClient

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
