# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A shop's agent on the official A2A SDK. It refunds an order after a user has approved that.

The agent keeps everything that it needs in the task, and the tasks in SQLite. So a question stays open across a
restart, and the operator finds a task whose response was lost. The agent has no code for deduplication.
"""

import os
import re

import uvicorn
from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
from a2a.server.tasks import DatabaseTaskStore, TaskUpdater
from a2a.types import AgentCapabilities, AgentCard, AgentInterface, AgentSkill, Part, Task, TaskState, TaskStatus
from sqlalchemy.ext.asyncio import create_async_engine
from starlette.applications import Starlette

HOST = os.environ.get("HOST", "127.0.0.1")
PORT = int(os.environ.get("PORT", "8000"))
PUBLIC_URL = os.environ.get("PUBLIC_URL", f"http://{HOST}:{PORT}")
DATABASE = os.environ.get("DATABASE", "tasks.db")


def step_key(task_id: str, step: int) -> str:
    """Returns the idempotency key of one side effect. It is the same each time that the step runs.

    The task id alone isn't enough: an API would take the task's second call for a duplicate of the first.
    """
    return f"a2a:{task_id}:step:{step}"


def refund(order: str, idempotency_key: str) -> str:
    """Refunds an order. A real tool passes the key to the payment provider, which then drops a second call."""
    print(f"refunded order {order} with key {idempotency_key}", flush=True)
    return f"Order {order} is refunded."


def notify_customer(order: str, idempotency_key: str) -> None:
    """Confirms a refund to the customer. A real tool passes the key to the email provider."""
    print(f"notified the customer of order {order} with key {idempotency_key}", flush=True)


class Shop(AgentExecutor):
    """Asks about each refund, and carries it out when the reply is an approval."""

    async def execute(self, context: RequestContext, event_queue: EventQueue) -> None:
        updater = TaskUpdater(event_queue, context.task_id, context.context_id)
        if context.current_task is None:
            # The operator recognizes a task by the message in its history.
            status = TaskStatus(state=TaskState.TASK_STATE_SUBMITTED)
            await event_queue.enqueue_event(
                Task(id=context.task_id, context_id=context.context_id, status=status, history=[context.message])
            )
            await self.ask(updater, find_order(context.get_user_input()))
        else:
            request = context.current_task.history[0].parts[0].text
            await self.carry_out(updater, find_order(request), context.get_user_input())

    async def ask(self, updater: TaskUpdater, order: str | None) -> None:
        if order is None:
            await updater.reject(updater.new_agent_message([Part(text="Write: Refund order NUMBER")]))
        else:
            await updater.requires_input(updater.new_agent_message([Part(text=f"Refund order {order}?")]))

    async def carry_out(self, updater: TaskUpdater, order: str, reply: str) -> None:
        await updater.start_work()
        if reply.lower().startswith("approve"):
            result = refund(order, idempotency_key=step_key(updater.task_id, 1))
            notify_customer(order, idempotency_key=step_key(updater.task_id, 2))
        else:
            result = f"Order {order} isn't refunded: {reply}"
        await updater.add_artifact([Part(text=result)], name="result")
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
    supported_interfaces=[AgentInterface(url=f"{PUBLIC_URL}/a2a", protocol_binding="JSONRPC", protocol_version="1.0")],
    capabilities=AgentCapabilities(),
    default_input_modes=["text/plain"],
    default_output_modes=["text/plain"],
    skills=[AgentSkill(id="refund", name="Refund", description="Refunds an order after an approval.", tags=["shop"])],
)
tasks = DatabaseTaskStore(create_async_engine(f"sqlite+aiosqlite:///{DATABASE}"))
handler = DefaultRequestHandler(agent_executor=Shop(), task_store=tasks, agent_card=card)
app = Starlette(routes=[*create_agent_card_routes(card), *create_jsonrpc_routes(handler, "/a2a")])

if __name__ == "__main__":
    uvicorn.run(app, host=HOST, port=PORT, access_log=False)
