# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The graphs of the self-test, with a tool, a node and middleware in each place where LangChain keeps it."""

import asyncio
from typing import Any

from langchain.agents.factory import create_agent
from langchain.agents.middleware import AgentMiddleware, ModelRetryMiddleware, ToolRetryMiddleware
from langchain_core.language_models import GenericFakeChatModel
from langchain_core.messages import AIMessage
from langchain_core.tools import StructuredTool
from langgraph.graph import START, MessagesState, StateGraph
from langsmith import tracing_context

from ..run import Run
from ..server.self_test import Witness
from .calls import CallLog
from .hooks import current_log
from .nodes import Graph

TOOL = "a call of probe"
NODE = "the node probe"
MIDDLEWARE = "the middleware Probe"
TITLES = {TOOL, NODE, MIDDLEWARE}


async def probe(run: Run, witness: Witness) -> None:
    current_log.set(CallLog(run))
    own: AgentMiddleware[Any, Any, Any] = _Probe(witness)
    retries: list[AgentMiddleware[Any, Any, Any]] = [
        ModelRetryMiddleware(max_retries=0),
        ToolRetryMiddleware(max_retries=0),
    ]

    with tracing_context(enabled=False):
        for middleware in ([own], [own, *retries], [*retries, own]):
            await _graph(witness, middleware).ainvoke({"messages": ["Probe"]})
        await asyncio.to_thread(_graph(witness, [own]).invoke, {"messages": ["Probe"]})


def _graph(witness: Witness, middleware: list[AgentMiddleware[Any, Any, Any]]) -> Graph:
    async def call() -> None:
        witness(TOOL)

    model = _Model(messages=iter([AIMessage("", tool_calls=[{"id": "1", "name": "probe", "args": {}}]), "Done."]))
    tool = StructuredTool.from_function(lambda: witness(TOOL), call, name="probe", description="Probes.")

    graph = StateGraph(MessagesState)
    graph.add_node("probe", lambda state: witness(NODE))
    graph.add_node("agent", create_agent(model, [tool], middleware=middleware))
    return graph.add_edge(START, "probe").add_edge("probe", "agent").compile()


class _Model(GenericFakeChatModel):
    def bind_tools(self, *_args: Any, **_options: Any) -> _Model:
        return self


class _Probe(AgentMiddleware):
    name = "Probe"

    def __init__(self, witness: Witness) -> None:
        self._witness = witness

    def before_agent(self, state: Any, runtime: Any) -> None:
        self._witness(MIDDLEWARE)

    def wrap_model_call(self, request: Any, handler: Any) -> Any:
        self._witness(MIDDLEWARE)
        return handler(request)

    async def awrap_model_call(self, request: Any, handler: Any) -> Any:
        self._witness(MIDDLEWARE)
        return await handler(request)

    wrap_tool_call = wrap_model_call
    awrap_tool_call = awrap_model_call
