# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves a LangGraph graph that keeps its conversation in `messages`. An A2A context is one thread."""

import inspect
from collections.abc import AsyncIterator, Awaitable, Sequence
from contextlib import asynccontextmanager
from typing import Unpack

from langchain_core.tools import BaseTool
from langgraph.graph.state import CompiledStateGraph
from starlette.applications import Starlette

from ..marks import mark_from_hints
from ..server import app as server
from ..server.adapter import Adapter
from ..server.self_test import require_hooks
from ..server.settings import Settings
from ..storage.database import Database
from . import probe
from .adapter import GraphAdapter
from .nodes import Graph
from .storage import open_checkpoints

__all__ = ["Graph", "create_app", "serve", "trust_hints"]


def serve(graph: Graph | Awaitable[Graph], *, description: str = "", **options: Unpack[server.Options]) -> None:
    """Serves `create_app(graph, ...)` until the process gets SIGTERM or SIGINT."""
    server.serve(create_app(graph, description=description, **options))


def create_app(
    graph: Graph | Awaitable[Graph], *, description: str = "", **options: Unpack[server.Options]
) -> Starlette:
    """Returns the ASGI app for a graph that was compiled without a checkpointer. `description` is for its card.

    To list MCP tools first, pass the coroutine that builds the graph. It is awaited when the app starts.
    """
    if not inspect.isawaitable(graph):
        _check(graph)

    @asynccontextmanager
    async def open_adapter(settings: Settings, database: Database) -> AsyncIterator[Adapter]:
        await require_hooks(probe.probe, probe.TITLES)

        built = _check(await graph) if inspect.isawaitable(graph) else graph
        async with open_checkpoints(settings.data / "checkpoints.db", database) as checkpoints:
            yield GraphAdapter(built, checkpoints, description)

    return server.create_app(open_adapter, options)


def trust_hints(tools: Sequence[BaseTool], *, key_argument: str | None = None) -> list[BaseTool]:
    """Believes the readOnlyHint and idempotentHint of an MCP server's tools, and returns the tools.

    A tool that has `key_argument` among its arguments gets the call's idempotency key there, and counts as idempotent.
    """
    for tool in tools:
        hints = (tool.metadata or {}).get("mcp", {}).get("tool", {}).get("annotations", {})
        mark_from_hints(tool, hints, tool.args, key_argument)
    return list(tools)


def _check(graph: object) -> Graph:
    if not isinstance(graph, CompiledStateGraph):
        raise TypeError(
            f"The graph is a {type(graph).__name__}. Pass a compiled graph, or a coroutine such as build()."
        )
    if graph.checkpointer:
        raise ValueError("The graph has a checkpointer. Remove it, because the checkpoints are kept with the tasks.")
    if graph.interrupt_before_nodes or graph.interrupt_after_nodes:
        raise ValueError("A resumed task would pass a breakpoint unasked. Ask with interrupt() instead.")
    if "messages" not in graph.channels:
        raise ValueError("The graph's state has no messages, so it would never see a job. Extend MessagesState.")
    return graph
