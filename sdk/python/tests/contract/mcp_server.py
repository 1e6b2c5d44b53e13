# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""An MCP server on the official SDK. Each call is a line in a file, and then behaves as its `fault` says.

Usage: mcp_server.py PORT FILE
"""

import asyncio
import os
import re
import sys

import uvicorn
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


async def gateway(scope, receive, send):
    """Replaces the response to a call whose fault is 403 or 503, after the work."""
    body = bytearray()

    async def read():
        event = await receive()
        body.extend(event.get("body", b""))
        return event

    async def respond(event):
        fault = re.search(rb'"fault":\s*"(403|503)"', body)
        await send({**event, "status": int(fault[1])} if fault and "status" in event else event)

    await app(scope, read, respond)


app = server.streamable_http_app()
uvicorn.run(gateway, host="127.0.0.1", port=int(sys.argv[1]), log_level="critical")
