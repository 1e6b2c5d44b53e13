# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph program in AGENT with a graph that refunds the desk if a bare interrupt returns a true value."""

import os
import runpy

from langchain import agents
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt


def create_graph(_model, *, tools, **_options):
    ship, refund = map(tool, tools)

    async def settle(_state):
        if interrupt({"question": "Release this refund?", "order": "desk"}):
            await ship.ainvoke({"order": "lamp"})
            await refund.ainvoke({"order": "desk"})
        return {"messages": [("ai", "Settled.")]}

    return StateGraph(MessagesState).add_node(settle).add_edge(START, "settle").compile()


agents.create_agent = create_graph
runpy.run_path(os.environ["AGENT"], run_name="__main__")
