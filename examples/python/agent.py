# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A shop's agent on the official A2A SDK. It refunds an order after a user has approved that.

The executor decides everything from the task's history, so an interrupted task can continue after a restart.
"""

import os
import re
from pathlib import Path

import httpx
from a2a.helpers import get_message_text
from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import AgentCard, AgentSkill, Message, Part

from delegation_agent import Settings, ToolCalls, idempotent, serve

DATABASE = Path(os.environ.get("DATABASE", "tasks.db"))
SHOP_URL = os.environ.get("SHOP_URL")


# A call that a crash has interrupted runs again only if its tool is idempotent or read-only. These tools are,
# because the shop drops a repeated key. Don't copy the mark to a tool whose API ignores keys: it could pay twice.
@idempotent
async def refund(order: str, idempotency_key: str) -> str:
    await call_shop(order, "refunded", idempotency_key)
    return f"Order {order} is refunded."


@idempotent
async def notify_customer(order: str, idempotency_key: str) -> None:
    await call_shop(order, "notified", idempotency_key)


async def call_shop(order: str, event: str, idempotency_key: str) -> None:
    """Stands for a payment or email API, which drops a call whose key it has already seen."""
    if SHOP_URL:
        async with httpx.AsyncClient(base_url=SHOP_URL, timeout=60) as shop:
            response = await shop.post(f"/orders/{order}/{event}", headers={"Idempotency-Key": idempotency_key})
            response.raise_for_status()
    print(f"order {order}: {event}, with key {idempotency_key}", flush=True)


# After a restart, this executor gets the same message again. It may, because all of its work is in ToolCalls.
@idempotent
class Shop(AgentExecutor):
    """Asks about each refund, and carries it out when the reply is an approval."""

    async def execute(self, context: RequestContext, event_queue: EventQueue) -> None:
        updater = TaskUpdater(event_queue, context.task_id, context.context_id)
        request = context.current_task.history[0]
        order = find_order(get_message_text(request))

        if context.message.message_id == request.message_id:
            await self.ask(updater, order)
        else:
            await self.carry_out(updater, ToolCalls(), order, context.message)

    async def ask(self, updater: TaskUpdater, order: str | None) -> None:
        if order is None:
            await updater.reject(updater.new_agent_message([Part(text="Write: Refund order NUMBER")]))
        else:
            await updater.requires_input(updater.new_agent_message([Part(text=f"Refund order {order}?")]))

    async def carry_out(self, updater: TaskUpdater, tools: ToolCalls, order: str, reply: Message) -> None:
        # Anything but the word alone is a no, such as "approve" with a condition in a second part.
        if [part.text.strip().lower() for part in reply.parts] == ["approve"]:
            # Each key names the work, so it is the same when the task resumes, and in the new task of a retry.
            result = await tools.call(refund, order, idempotency_key=f"refund:order-{order}")
            await tools.call(notify_customer, order, idempotency_key=f"notify-refund:order-{order}")
        else:
            result = f"Order {order} isn't refunded: {get_message_text(reply)}"

        # With a fixed id, a resumed task replaces its result instead of adding a second one.
        await updater.add_artifact([Part(text=result)], artifact_id="result", name="result")
        await updater.complete()

    async def cancel(self, context: RequestContext, event_queue: EventQueue) -> None:
        await TaskUpdater(event_queue, context.task_id, context.context_id).cancel()


def find_order(text: str) -> str | None:
    match = re.search(r"refund order (\d+)", text, re.IGNORECASE)
    return match[1] if match else None


card = AgentCard(
    name="Shop",
    description="Refunds orders.",
    version="1.0.0",
    default_input_modes=["text/plain"],
    default_output_modes=["text/plain"],
    skills=[AgentSkill(id="refund", name="Refund", description="Refunds an order after an approval.", tags=["shop"])],
)

if __name__ == "__main__":
    serve(Shop(), card=card, settings=Settings(task_file=DATABASE))
