# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The shop's agent in ADK for Python. After a crash, each task continues from the last event in its session."""

import os
from urllib.parse import quote

import httpx
from google.adk import Agent
from google.adk.tools import FunctionTool

from delegation_agent import idempotent
from delegation_agent.adk import serve
from delegation_agent.adk.openai import OpenAIChat

MODEL = os.environ.get("OPENAI_MODEL", "gpt-4o-mini")
SHOP_URL = os.environ.get("SHOP_URL")

DESCRIPTION = "Ships and refunds the orders of a shop."
INSTRUCTIONS = "You work for a shop. Use your tools to ship and refund orders, and say what you did."

shop = httpx.AsyncClient(timeout=60)


# Keep tools asynchronous. ADK runs a synchronous one on the event loop, where it blocks every other request.
#
# A call that a crash has interrupted runs again only if its tool is idempotent or read-only. These tools are,
# because the shop drops a repeated key. Don't copy the mark to a tool whose API ignores keys: it could pay twice.
@idempotent
async def ship(order: str) -> dict[str, str]:
    """Ships an order."""
    return await call_shop(order, "shipped")


@idempotent
async def refund(order: str) -> dict[str, str]:
    """Refunds an order."""
    return await call_shop(order, "refunded")


async def call_shop(order: str, state: str) -> dict[str, str]:
    """Stands for a payment or shipping API, which drops a call whose key it has already seen."""
    order_id = quote(order, safe="")  # the model chooses this value
    # The key names the work, so it is the same when the task resumes, and in the new task of a retry.
    key = f"{state}:order-{order_id}"

    if SHOP_URL:
        response = await shop.post(f"{SHOP_URL}/orders/{order_id}/{state}", headers={"Idempotency-Key": key})
        response.raise_for_status()

    print(f"order {order_id}: {state}, with key {key}", flush=True)
    return {"order": order, "state": state}


agent = Agent(
    name="shop",
    description=DESCRIPTION,
    instruction=INSTRUCTIONS,
    model=OpenAIChat(model=MODEL),
    tools=[ship, FunctionTool(refund, require_confirmation=True)],
)

if __name__ == "__main__":
    serve(agent)
