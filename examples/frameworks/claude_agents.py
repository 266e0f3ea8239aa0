"""Two Claude agents work through the task queue. Add a task with `agentcoord tasks add "Add a health endpoint"`.

First run `agentcoord init --host claude-code`, which installs hooks that lock the files that each agent edits."""

import asyncio
import os

from claude_agent_sdk import ClaudeAgentOptions, ResultMessage, query

from agentcoord.aio import CoordinationClient

if "ANTHROPIC_BASE_URL" in os.environ and "ANTHROPIC_AUTH_TOKEN" not in os.environ:
    # A local server needs no key, but Claude Code insists on one. It has its own timeout and retries.
    os.environ.setdefault("ANTHROPIC_API_KEY", "unused")

OPTIONS = ClaudeAgentOptions(setting_sources=["project"], permission_mode="acceptEdits")


async def work(name: str) -> None:
    async with CoordinationClient.session(name=name) as coord:
        while task := await coord.claim_task():
            async for message in query(prompt=task.title, options=OPTIONS):
                if isinstance(message, ResultMessage) and message.is_error:
                    await task.fail(message.subtype)
                elif isinstance(message, ResultMessage):
                    await task.complete(message.result)


async def main() -> None:
    await asyncio.gather(work("amber"), work("heron"))


asyncio.run(main())
