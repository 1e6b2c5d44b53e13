# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Marks the tools of an MCP server from its hints, and names a toolset in a failure."""

from typing import Any
from urllib.parse import urlsplit

from google.adk.agents.readonly_context import ReadonlyContext
from google.adk.tools import BaseTool
from google.adk.tools.base_toolset import BaseToolset
from google.adk.tools.mcp_tool import McpTool, McpToolset

from ..marks import mark_from_hints


class TrustedMcpToolset(McpToolset):
    """An McpToolset that believes the server's readOnlyHint and idempotentHint.

    A tool that has `key_argument` among its arguments gets the call's idempotency key there, and counts as idempotent.
    """

    def __init__(self, *, key_argument: str | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.key_argument = key_argument

    async def get_tools(self, readonly_context: ReadonlyContext | None = None) -> list[BaseTool]:
        tools: list[BaseTool] = await super().get_tools(readonly_context)
        for tool in tools:
            if isinstance(tool, McpTool):
                listed = tool.raw_mcp_tool
                arguments = listed.input_schema.get("properties", {})
                mark_from_hints(tool, dict(listed.annotations or {}), arguments, self.key_argument)
        return tools


def describe_toolset(toolset: BaseToolset) -> str:
    """Shows only the host of a server, because the rest of its URL or its command may have a token."""
    if not isinstance(toolset, McpToolset):
        return f"its {type(toolset).__name__}"

    host = urlsplit(getattr(toolset.connection_params, "url", "")).netloc.rpartition("@")[2]
    return f"the MCP server at {host}" if host else "its local MCP server"
