# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""An MCP server on the official SDK. Each call is a line in a file, and then behaves as its `fault` says.

Usage: mcp_server.py PORT FILE
"""

import asyncio
import os
import sys

from mcp import MCPError
from mcp.server.mcpserver import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from mcp.types import INVALID_PARAMS, METHOD_NOT_FOUND, ToolAnnotations

server = MCPServer("shop", log_level="CRITICAL")


async def work(fault, key=""):
    with open(sys.argv[2], "a+") as ledger:
        is_first = ledger.tell() == 0
        print(key, file=ledger)

    match fault if is_first else "":
        case "slow":
            await asyncio.sleep(600)
        case "exit":
            os._exit(1)
        case "404":  # what the client makes of a gateway's empty 404
            raise MCPError(METHOD_NOT_FOUND, "Not Found")
        case "declined":
            raise ToolError("The card is declined.")
        case "invalid":
            raise MCPError(INVALID_PARAMS, "There is no such order.")
    return {"state": "done"}


@server.tool()
async def create(fault: str) -> dict[str, str]:
    return await work(fault)


@server.tool(annotations=ToolAnnotations(read_only_hint=True))
async def query(fault: str) -> dict[str, str]:
    return await work(fault)


@server.tool(annotations=ToolAnnotations(idempotent_hint=True))
async def scale(fault: str) -> dict[str, str]:
    return await work(fault)


@server.tool()
async def pay(fault: str, key: str = "") -> dict[str, str]:
    return await work(fault, key)


server.run("streamable-http", host="127.0.0.1", port=int(sys.argv[1]))
