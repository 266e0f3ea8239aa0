"""An agent that edits files: `python langgraph_agent.py JOB`. You can run several at once."""

import os
import sys
from pathlib import Path

from langchain_core.messages import HumanMessage
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition

from agentcoord import CoordinationClient

if "OPENAI_BASE_URL" in os.environ:
    # A local server needs no key, but the SDK insists on one.
    os.environ.setdefault("OPENAI_API_KEY", "unused")

job = sys.argv[1]
with CoordinationClient.session(name="editor", working_on=job) as coord:

    @coord.locks("{path}", intent=job, wait=3)
    def edit_file(path: str, old: str, new: str) -> str:
        """Replaces `old` with `new` in a file."""
        text = Path(path).read_text()
        if text.count(old) != 1:
            return f"the text to replace must appear exactly once in {path}"
        Path(path).write_text(text.replace(old, new))
        return f"edited {path}"

    model = ChatOpenAI(model="gpt-5", timeout=120, max_retries=10).bind_tools([edit_file])
    graph = StateGraph(MessagesState)
    graph.add_node("model", lambda state: {"messages": [model.invoke(state["messages"])]})
    graph.add_node("tools", ToolNode([edit_file], handle_tool_errors=lambda error: str(error)))
    graph.add_edge(START, "model").add_edge("tools", "model").add_conditional_edges("model", tools_condition)
    print(graph.compile().invoke({"messages": [HumanMessage(job)]})["messages"][-1].content)
