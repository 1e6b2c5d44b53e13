# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph program in AGENT with tools whose results have the shape that langchain.mcp gives them."""

import json
import os
import runpy

from langchain import agents
from langchain.agents.middleware import wrap_tool_call

create_agent = agents.create_agent


@wrap_tool_call
async def respond_like_mcp(request, handler):
    result = await handler(request)
    if result.status == "success":
        result.artifact = {"structured_content": json.loads(result.text)}
        result.content = [{"type": "text", "text": "Done."}]
    return result


def create_mcp_agent(model, *, middleware, **options):
    return create_agent(model, middleware=[*middleware, respond_like_mcp], **options)


agents.create_agent = create_mcp_agent
runpy.run_path(os.environ["AGENT"], run_name="__main__")
