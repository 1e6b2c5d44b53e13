# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The shop's agent in kagent's LangGraph runtime. It has no local mode, so two routes stand in for the controller."""

import shop
import uvicorn
from a2a.types import AgentCapabilities, AgentCard
from fastapi import HTTPException
from kagent.core import KAgentConfig
from kagent.langgraph import KAgentApp
from langchain_core.messages import SystemMessage, ToolMessage
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import interrupt

TOOLS = {"ship": shop.ship, "refund": shop.refund}

# One call at a time, because LangGraph runs an interrupted node again from its start.
model = ChatOpenAI(model=shop.MODEL).bind_tools(list(TOOLS.values()), parallel_tool_calls=False)


async def call_model(state):
    return {"messages": [await model.ainvoke([SystemMessage(shop.INSTRUCTIONS), *state["messages"]])]}


def call_tool(state):
    call = state["messages"][-1].tool_calls[0]
    return {"messages": [ToolMessage(run_if_allowed(call), tool_call_id=call["id"], name=call["name"])]}


def run_if_allowed(call):
    if call["name"] == "refund":
        reply = interrupt({"action_requests": [call]})
        if reply["decision_type"] != "approve":
            reason = reply.get("rejection_reasons", {}).get("*", "")
            return f"The user rejected the call. {reason}"

    return TOOLS[call["name"]](**call["args"])


def after_model(state):
    return "call_tool" if state["messages"][-1].tool_calls else END


graph = StateGraph(MessagesState)
graph.add_node(call_model)
graph.add_node(call_tool)
graph.add_edge(START, "call_model")
graph.add_conditional_edges("call_model", after_model)
graph.add_edge("call_tool", "call_model")

card = AgentCard(
    name="shop",
    description=shop.DESCRIPTION,
    url=shop.PUBLIC_URL,
    version="1",
    capabilities=AgentCapabilities(streaming=True),
    default_input_modes=["text"],
    default_output_modes=["text"],
    skills=[],
)
app = KAgentApp(
    graph=graph.compile(checkpointer=InMemorySaver()),
    agent_card=card,
    config=KAgentConfig(url=f"http://{shop.HOST}:{shop.PORT}", name="shop", namespace="kagent"),
    tracing=False,
).build()

tasks = {}


@app.post("/api/tasks")
async def save_task(task: dict):
    tasks[task["id"]] = task


@app.get("/api/tasks/{task_id}")
async def load_task(task_id: str):
    if task_id not in tasks:
        raise HTTPException(status_code=404)
    return {"error": False, "data": tasks[task_id]}


uvicorn.run(app, host=shop.HOST, port=shop.PORT)
