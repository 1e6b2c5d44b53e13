# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""An ADK agent whose tools come from server.py."""

from google.adk import Agent
from google.adk.tools.mcp_tool import StreamableHTTPConnectionParams

from delegation_agent.adk import TrustedMcpToolset, serve
from delegation_agent.adk.openai import OpenAIChat

server = StreamableHTTPConnectionParams(url="http://127.0.0.1:8200/mcp", timeout=120, sse_read_timeout=120)
tools = TrustedMcpToolset(connection_params=server, tool_filter=["look_up", "ship"])
refunds = TrustedMcpToolset(
    connection_params=server, tool_filter=["refund"], require_confirmation=True, key_argument="idempotency_key"
)

serve(Agent(name="shop", model=OpenAIChat(model="gpt-4o-mini"), tools=[tools, refunds]))
