# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Recognizes ADK's classes for MCP without importing them. The SDK takes 40 MiB, which most agents can save."""

import sys
from urllib.parse import urlsplit

from google.adk.tools.base_toolset import BaseToolset
lazy from google.adk.tools.mcp_tool import McpTool, McpToolset

lazy from .toolset import TrustedMcpToolset


def is_mcp_tool(tool: object) -> bool:
    return _is_imported() and isinstance(tool, McpTool)


def is_mcp_toolset(toolset: object) -> bool:
    return _is_imported() and isinstance(toolset, McpToolset)


def is_plain_mcp_toolset(toolset: object) -> bool:
    """Returns False for a subclass with the user's own code."""
    return _is_imported() and type(toolset) in (McpToolset, TrustedMcpToolset)


def describe_toolset(toolset: BaseToolset) -> str:
    """Shows only the host of a server, because the rest of its URL or its command may have a token."""
    if not (_is_imported() and isinstance(toolset, McpToolset)):
        return f"its {type(toolset).__name__}"

    host = urlsplit(getattr(toolset.connection_params, "url", "")).netloc.rpartition("@")[2]
    return f"the MCP server at {host}" if host else "its local MCP server"


def _is_imported() -> bool:
    return "google.adk.tools.mcp_tool" in sys.modules
