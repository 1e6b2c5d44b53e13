# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A shop's MCP server, on the official SDK. It keeps its orders in memory, and prints each change."""

from mcp.server.mcpserver import MCPServer
from mcp.types import ToolAnnotations

server = MCPServer("shop", log_level="WARNING")
states: dict[str, str] = {}
keys: set[str] = set()


@server.tool(annotations=ToolAnnotations(read_only_hint=True))
def look_up(order: str) -> dict[str, str]:
    """Returns the state of an order."""
    return {"order": order, "state": states.get(order, "open")}


@server.tool()
def ship(order: str) -> dict[str, str]:
    """Ships an order. Each call sends a parcel."""
    return change(order, "shipped")


@server.tool()
def refund(order: str, idempotency_key: str = "") -> dict[str, str]:
    """Refunds an order."""
    if idempotency_key and idempotency_key in keys:
        return look_up(order)

    keys.add(idempotency_key)
    return change(order, "refunded", idempotency_key)


def change(order: str, state: str, key: str = "") -> dict[str, str]:
    states[order] = state
    print(f"order {order} is {state}" + (f", with key {key}" if key else ""), flush=True)
    return look_up(order)


if __name__ == "__main__":
    server.run("streamable-http", host="127.0.0.1", port=8200)
