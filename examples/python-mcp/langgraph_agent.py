# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A LangGraph agent whose tools come from server.py."""

from fastmcp import Client
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain.mcp import MCPAdapter
from langchain_openai import ChatOpenAI

from delegation_agent.langgraph import Graph, serve, trust_hints


async def build() -> Graph:
    tools = await MCPAdapter(Client("http://127.0.0.1:8200/mcp", timeout=120)).list_tools()
    return create_agent(
        ChatOpenAI(model="gpt-4o-mini"),
        trust_hints(tools, key_argument="idempotency_key"),
        middleware=[HumanInTheLoopMiddleware({"refund": True})],
    )


serve(build(), description="Ships and refunds orders.")
