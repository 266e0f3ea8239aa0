"""`@step` saves the model calls and tools of a LangGraph agent."""

from agentcoord import step
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from refund_job import PROMPT, Job, look_up, refund

pytest_plugins = ["scripted_model"]

TOOLS = [tool(look_up), tool(refund)]
QUESTION = {"messages": [("user", PROMPT)]}


def connect():
    return ChatOpenAI(model="scripted", max_retries=0).bind_tools(TOOLS)


def list_contents(state):
    """LangGraph gives each message a random ID."""
    return [message.content for message in state["messages"]]


@step(key=list_contents)
def call_model(state: MessagesState) -> dict[str, list[AIMessage]]:
    return {"messages": [connect().invoke(state["messages"])]}


@step(key=list_contents)
async def call_model_async(state: MessagesState) -> dict[str, list[AIMessage]]:
    return {"messages": [await connect().ainvoke(state["messages"])]}


def build_agent(model_node, tools=TOOLS):
    graph = StateGraph(MessagesState)
    graph.add_node("model", model_node)
    graph.add_node("tools", ToolNode(tools))
    graph.add_edge(START, "model")
    graph.add_conditional_edges("model", tools_condition)
    graph.add_edge("tools", "model")
    return graph.compile()


def test_no_saved_call_is_repeated(home, llm):
    agent = build_agent(call_model)
    Job(llm).check(lambda task: agent.invoke(QUESTION)["messages"][-1].content)


def test_no_saved_call_is_repeated_with_asyncio(home, llm):
    agent = build_agent(call_model_async)

    async def run_agent(task):
        return (await agent.ainvoke(QUESTION))["messages"][-1].content

    Job(llm).check(run_agent)


def test_a_tool_can_wait_before_its_step(home, llm):
    def run_agent(task):
        @tool("refund")
        def refund_if_approved(order: str, cents: int) -> str:
            """Pays a customer back."""
            task.approval("refund", f"Refund {order}?")
            return refund(order, cents)

        agent = build_agent(call_model, [tool(look_up), refund_if_approved])
        return agent.invoke(QUESTION)["messages"][-1].content

    Job(llm).check(run_agent)
