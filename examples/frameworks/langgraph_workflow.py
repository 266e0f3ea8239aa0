"""A durable graph that revises a post until you approve it.

Start `agentcoord worker langgraph_workflow`, call `write_post.enqueue` with a topic, and review each draft with
`agentcoord approve`. You can kill the worker and start it again without losing a draft.
It needs no checkpointer, because the graph runs again from the start, and saved steps return at once.
"""

import os
from dataclasses import dataclass, replace

from agentcoord import Denied, define
from agentcoord.aio import Task
from langchain_openai import ChatOpenAI
from langgraph.graph import END, START, StateGraph
from langgraph.runtime import Runtime

if "OPENAI_BASE_URL" in os.environ:
    # A local server needs no key, but the SDK insists on one.
    os.environ.setdefault("OPENAI_API_KEY", "unused")

model = ChatOpenAI(model="gpt-6.1-sol", timeout=120)


@dataclass
class Context:
    task: Task


@dataclass
class Post:
    prompt: str
    draft: str = ""
    revision: int = 1
    is_approved: bool = False


async def ask_model(prompt: str) -> str:
    return str((await model.ainvoke(prompt)).text)


async def write(state: Post, runtime: Runtime[Context]) -> Post:
    # A node in a loop needs a new name for its step each time.
    draft = await runtime.context.task.step(f"draft-{state.revision}", ask_model, state.prompt)
    return replace(state, draft=draft)


async def review(state: Post, runtime: Runtime[Context]) -> Post:
    try:
        await runtime.context.task.approval(f"review-{state.revision}", "Publish the post", payload=state.draft)
    except Denied as denied:
        if denied.status != "rejected":
            raise
        return Post(f"Revise this post. {denied.note}\n\n{state.draft}", revision=state.revision + 1)
    return replace(state, is_approved=True)


builder = StateGraph(Post, context_schema=Context)
builder.add_node(write).add_node(review)
builder.add_edge(START, "write").add_edge("write", "review")
builder.add_conditional_edges("review", lambda state: END if state.is_approved else "write")
graph = builder.compile()


@define()
async def write_post(task: Task, topic: str) -> str:
    post = await graph.ainvoke(Post(f"Write a post about {topic}"), context=Context(task))
    return str(post["draft"])
