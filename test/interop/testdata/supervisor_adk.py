# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the ADK program in AGENT with its agent below a supervisor, which hands it the request.

SUPERVISOR is "tool" for an AgentTool, or "single_turn" for a sub-agent. If UNMARKED is set, no tool has a mark.
"""

import os
import runpy

from google import adk
from google.adk.models import BaseLlm, LlmResponse
from google.adk.tools.agent_tool import AgentTool
from google.genai.types import ModelContent, Part

import delegation_agent

Agent = adk.Agent


class Delegating(BaseLlm):
    async def generate_content_async(self, llm_request, stream=False):
        has_result = llm_request.contents[-1].parts[0].function_response
        call = Part.from_function_call(name="shop", args={"request": "Settle the orders"})
        yield LlmResponse(content=ModelContent("Settled." if has_result else call))


def supervised(**options):
    model = Delegating(model="script")
    if os.environ["SUPERVISOR"] == "tool":
        return Agent(name="supervisor", model=model, tools=[AgentTool(Agent(**options))])
    return Agent(name="supervisor", model=model, sub_agents=[Agent(**options, mode="single_turn")])


if os.environ.get("UNMARKED"):
    delegation_agent.idempotent = lambda tool: tool

adk.Agent = supervised
runpy.run_path(os.environ["AGENT"], run_name="__main__")
