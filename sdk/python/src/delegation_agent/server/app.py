# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Builds the ASGI app around an adapter, and runs it."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing
from typing import TypedDict

import uvicorn
from a2a.server.request_handlers.response_helpers import agent_card_to_dict
from a2a.server.routes.jsonrpc_dispatcher import JsonRpcDispatcher
from a2a.types import AgentCard
from a2a.utils.constants import AGENT_CARD_WELL_KNOWN_PATH
from starlette.applications import Starlette
from starlette.authentication import AuthenticationBackend
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import BaseRoute, Route

from ..run import Process
from ..storage import schema, tasks
from ..storage.database import Database
from ..storage.feed import Feed
from ..storage.gate import wait
from . import refusals
from .access import access_middleware, unauthorized
from .adapter import AdapterOpener
from .card import RPC_PATH, complete_card
from .handler import Handler
from .pruning import prune_forever
from .settings import Settings
from .shutdown import drain_at_signal
from .supervisor import Supervisor


class Options(TypedDict, total=False):
    """The keyword arguments of each `serve` and `create_app`."""

    # Replaces the default card. The server sets its interface and capabilities, and adds its extensions.
    card: AgentCard
    # Must accept each A2A request. A caller is its user's display_name, and sees only its own tasks.
    authentication: AuthenticationBackend
    # Further routes. They get request.user if there is authentication, but are open to anonymous requests.
    routes: Sequence[BaseRoute]
    # A task that has used this many tokens fails instead of calling a model again.
    token_limit: int
    # Replaces the environment variables.
    settings: Settings


def create_app(open_adapter: AdapterOpener, options: Options) -> Starlette:
    _check(options)
    settings = options.get("settings") or Settings()
    authentication = options.get("authentication")

    async def call(request: Request) -> Response:
        if authentication and not request.user.is_authenticated:
            return unauthorized()

        dispatcher: JsonRpcDispatcher = request.app.state.dispatcher
        return await dispatcher.handle_requests(request)

    app = Starlette(
        routes=[
            Route(RPC_PATH, call, methods=["POST"]),
            Route(AGENT_CARD_WELL_KNOWN_PATH, _card),
            *options.get("routes", ()),
            Route("/healthz", PlainTextResponse("ok"), methods=["GET"]),
        ],
        middleware=access_middleware(settings.namespaces, authentication),
        exception_handlers={refusals.RefusalError: refusals.respond},
        lifespan=lambda app: _lifespan(app, open_adapter, settings, options),
    )
    app.state.settings = settings
    return app


def serve(app: Starlette) -> None:
    settings: Settings = app.state.settings

    # After the drain, the only open requests are those that wait for a task, which continues in the next process.
    uvicorn.run(app, host=settings.host, port=settings.port, access_log=False, timeout_graceful_shutdown=1)


def _check(options: Options) -> None:
    if unknown := options.keys() - Options.__optional_keys__:
        raise TypeError(f"There is no option {min(unknown)}. Use one of {', '.join(Options.__annotations__)}.")

    limit = options.get("token_limit", 1)
    if not isinstance(limit, int) or limit < 1:
        raise ValueError(f"token_limit is {limit!r}. Set it to a positive integer, or leave it out.")


async def _card(request: Request) -> Response:
    # A cached card could name a store that is gone.
    return JSONResponse(request.app.state.card, headers={"Cache-Control": "no-cache"})


@asynccontextmanager
async def _lifespan(
    app: Starlette, open_adapter: AdapterOpener, settings: Settings, options: Options
) -> AsyncIterator[None]:
    async with AsyncExitStack() as stack:
        database = stack.enter_context(closing(Database(settings.task_file or settings.data / "tasks.db")))
        store_id = await wait(database.write(schema.prepare))
        adapter = await stack.enter_async_context(open_adapter(settings, database))

        feed = Feed(database)
        supervisor = Supervisor(adapter, Process(database, feed, options.get("token_limit"), settings.mcp_wait_seconds))
        stack.push_async_callback(supervisor.stop)

        card = complete_card(
            options.get("card") or await adapter.card(), settings.url, store_id, adapter.reports_all_work
        )
        app.state.card = agent_card_to_dict(card)
        app.state.dispatcher = JsonRpcDispatcher(Handler(database, feed, supervisor))
        app.state.supervisor = supervisor

        # The delay begins after any slow start, because it has to run while the server accepts requests.
        for task_id in await database.read(tasks.running):
            supervisor.start(task_id, delay=settings.resume_delay_seconds)

        stack.callback(asyncio.create_task(prune_forever(adapter, database)).cancel)
        stack.enter_context(drain_at_signal(supervisor.drain))
        yield
