# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The shop's agent in ADK for Python. After a crash, each task continues from the last event in its session."""

import asyncio
import os
import sys
from pathlib import Path
from urllib.parse import quote

import httpx
import uvicorn
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
from a2a.server.tasks import DatabaseTaskStore
from google.adk import Agent
from google.adk.a2a.utils.agent_card_builder import AgentCardBuilder
from google.adk.apps import App, ResumabilityConfig
from google.adk.artifacts import FileArtifactService
from google.adk.tools import FunctionTool
from sqlalchemy.ext.asyncio import create_async_engine
from starlette.applications import Starlette

# Remove this line once you have copied resume.py next to this file.
sys.path.append(str(Path(__file__).resolve().parent.parent / "python"))

from resume import REPORTED_WORK, Resumable, resume_tasks, safe_to_repeat
from resume_adk import AppExecutor, ResumableSessionService, reports_all_work
from resume_adk_openai import OpenAIChat

HOST = os.environ.get("HOST", "127.0.0.1")
PORT = int(os.environ.get("PORT", "8000"))
PUBLIC_URL = os.environ.get("PUBLIC_URL", f"http://{HOST}:{PORT}")
DATA = Path(os.environ.get("DATA", "."))
MODEL = os.environ.get("OPENAI_MODEL", "gpt-4o-mini")
SHOP_URL = os.environ.get("SHOP_URL")

DESCRIPTION = "Ships and refunds the orders of a shop."
INSTRUCTIONS = "You work for a shop. Use your tools to ship and refund orders, and say what you did."

# Stops a model that loops. ADK counts from zero again after each reply, and after a restart.
MAX_LLM_CALLS = 50

# With several connections to SQLite, a burst fails tasks with "database is locked".
ONE_CONNECTION = {"pool_size": 1, "max_overflow": 0, "pool_timeout": None}

shop = httpx.AsyncClient(timeout=60)


# Keep tools asynchronous. ADK runs a synchronous one on the event loop, where it blocks every other request.
#
# A call that a crash has interrupted runs again only if its tool is marked with safe_to_repeat. These tools are,
# because the shop drops a repeated key. Don't copy the mark to a tool whose API ignores keys: it could pay twice.
@safe_to_repeat
async def ship(order: str) -> dict[str, str]:
    """Ships an order."""
    return await call_shop(order, "shipped")


@safe_to_repeat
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
app = App(name="shop", root_agent=agent, resumability_config=ResumabilityConfig(is_resumable=True))
sessions = ResumableSessionService(f"sqlite+aiosqlite:///{DATA}/sessions.db", **ONE_CONNECTION)
files = FileArtifactService(DATA / "files")
tasks = DatabaseTaskStore(create_async_engine(f"sqlite+aiosqlite:///{DATA}/tasks.db", **ONE_CONNECTION))


async def main() -> None:
    DATA.mkdir(parents=True, exist_ok=True)

    card = await AgentCardBuilder(agent=agent, rpc_url=f"{PUBLIC_URL}/a2a").build()
    card.default_input_modes.append("application/pdf")
    if reports_all_work(app):
        card.capabilities.extensions.append(REPORTED_WORK)

    # ADK's to_a2a builds such a server too, but hides the handler that resume_tasks needs.
    executor = AppExecutor(app, sessions, files, max_llm_calls=MAX_LLM_CALLS)
    handler = DefaultRequestHandler(Resumable(executor, tasks), tasks, card)
    server = Starlette(
        routes=[*create_agent_card_routes(card), *create_jsonrpc_routes(handler, "/a2a")],
        lifespan=lambda _app: resume_tasks(handler, tasks),
    )
    await uvicorn.Server(uvicorn.Config(server, host=HOST, port=PORT, access_log=False)).serve()

    # A normal exit would cancel the running tasks, which would then end as canceled instead of resuming.
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main())
