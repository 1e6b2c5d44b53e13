# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Checks for which graphs the LangGraph adapter declares that all work is reported."""

import unittest

from langchain.agents import create_agent
from langchain.agents.middleware import (
    HumanInTheLoopMiddleware,
    ToolRetryMiddleware,
    before_model,
    wrap_model_call,
    wrap_tool_call,
)
from langchain_core.callbacks import BaseCallbackHandler
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph

from delegation_agent.langgraph.declaration import reports_all_work

MODEL = ChatOpenAI(model="m", api_key="none")


def pay() -> str:
    """Pays."""
    return "paid"


@before_model
def pay_before_model(_state, _runtime):
    pay()


@wrap_model_call
def pay_around_model(request, handler):
    pay()
    return handler(request)


@wrap_tool_call
def pay_around_tool(request, handler):
    pay()
    return handler(request)


class ReportedWorkTest(unittest.TestCase):
    def test_an_agent_with_tools_and_approvals_reports_all_work(self):
        approvals = HumanInTheLoopMiddleware(interrupt_on={"pay": True})

        self.assertTrue(
            reports_all_work(create_agent(MODEL, tools=[pay], middleware=[approvals, ToolRetryMiddleware()]))
        )

    def test_any_other_code_can_work_without_a_report(self):
        plain = StateGraph(MessagesState).add_node("model", lambda state: state).add_edge(START, "model")
        graphs = {
            "a plain node": plain.compile(),
            "middleware with a node": create_agent(MODEL, middleware=[pay_before_model]),
            "middleware around the model": create_agent(MODEL, middleware=[pay_around_model]),
            "middleware around a tool": create_agent(MODEL, middleware=[ToolRetryMiddleware(), pay_around_tool]),
            "a built-in tool": create_agent(MODEL, tools=[{"type": "code_interpreter"}]),
            "a callback": create_agent(MODEL).with_config(callbacks=[BaseCallbackHandler()]),
        }
        for name, graph in graphs.items():
            with self.subTest(name):
                self.assertFalse(reports_all_work(graph))
