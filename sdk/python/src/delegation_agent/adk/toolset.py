# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Marks the tools of an MCP server from its hints."""

from typing import Any

from google.adk.agents.readonly_context import ReadonlyContext
from google.adk.tools import BaseTool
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
