# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The shop's agent in the local mode of kagent's ADK runtime, which keeps tasks and sessions in memory."""

import os

import shop
import uvicorn
from a2a.types import AgentCapabilities, AgentCard
from kagent.adk import AgentConfig, KAgentApp
from kagent.adk._approval import make_approval_callback, strip_confirmation_parts_callback

config = AgentConfig.model_validate(
    {
        "description": shop.DESCRIPTION,
        "instruction": shop.INSTRUCTIONS,
        "model": {"type": "openai", "model": shop.MODEL, "base_url": os.environ.get("OPENAI_BASE_URL")},
    }
)


def create_agent():
    """Builds a declarative agent, with functions in place of an MCP server's tools."""
    agent = config.to_agent("shop")
    agent.tools += [shop.ship, shop.refund]

    # to_agent sets these callbacks for the MCP tools in requireApproval.
    agent.before_tool_callback = make_approval_callback({"refund"})
    agent.before_model_callback = strip_confirmation_parts_callback
    return agent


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
app = KAgentApp(create_agent, card, kagent_url="", app_name="shop", agent_config=config).build(local=True)
uvicorn.run(app, host=shop.HOST, port=shop.PORT)
