# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph program in AGENT as a sub-agent, inside the tool `delegate` of a supervisor.

MARKED lists the tools that are idempotent. INTERRUPT_MODE is that of the sub-agent's approvals.
"""

import os
import runpy

from langchain import agents
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, ChatResult

import delegation_agent

create_agent = agents.create_agent
mark = delegation_agent.idempotent


def mark_if_listed(tool):
    return mark(tool) if tool.__name__ in os.environ["MARKED"].split(",") else tool


class Supervisor(BaseChatModel):
    """Delegates once, and repeats the sub-agent's answer."""

    _llm_type = "supervisor"

    def bind_tools(self, *_args, **_options):
        return self

    def _generate(self, messages, *_args, **_options):
        turn = AIMessage("", tool_calls=[{"id": "1", "name": "delegate", "args": {"request": messages[-1].text}}])
        if isinstance(messages[-1], ToolMessage):
            turn = AIMessage(messages[-1].text)
        return ChatResult(generations=[ChatGeneration(message=turn)])


def create_supervisor(model, *, tools, **_options):
    approvals = HumanInTheLoopMiddleware({"refund": True}, interrupt_mode=os.environ.get("INTERRUPT_MODE", "batched"))
    clerk = create_agent(model, tools=tools, middleware=[approvals])

    @mark_if_listed
    async def delegate(request: str) -> str:
        """Asks the clerk."""
        output = await clerk.ainvoke({"messages": [("user", request)]})
        return output["messages"][-1].text

    return create_agent(Supervisor(), tools=[delegate])


delegation_agent.idempotent = mark_if_listed
agents.create_agent = create_supervisor
runpy.run_path(os.environ["AGENT"], run_name="__main__")
