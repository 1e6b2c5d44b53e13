# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves an agent, a workflow or an app of Google's Agent Development Kit."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Unpack

from google.adk import Workflow
from google.adk.agents import BaseAgent
from google.adk.apps import App, ResumabilityConfig
from starlette.applications import Starlette

from ..server import app as server
from ..server.adapter import Adapter
from ..server.self_test import require_hooks
from ..server.settings import Settings
from ..storage.database import Database
from . import probe
from .adapter import AppAdapter
from .storage import open_sessions
lazy from .toolset import TrustedMcpToolset

__all__ = ["TrustedMcpToolset", "create_app", "serve"]

MAX_LLM_CALLS = 50


def serve(
    agent: BaseAgent | Workflow | App, *, max_llm_calls: int = MAX_LLM_CALLS, **options: Unpack[server.Options]
) -> None:
    """Serves `create_app(agent, ...)` until the process gets SIGTERM or SIGINT."""
    server.serve(create_app(agent, max_llm_calls=max_llm_calls, **options))


def create_app(
    agent: BaseAgent | Workflow | App, *, max_llm_calls: int = MAX_LLM_CALLS, **options: Unpack[server.Options]
) -> Starlette:
    """Returns the ASGI app for an agent.

    `max_llm_calls` stops a model that loops. ADK counts from zero again after each reply, and after a restart.
    """
    app = _resumable_app(agent)

    @asynccontextmanager
    async def open_adapter(settings: Settings, database: Database) -> AsyncIterator[Adapter]:
        await require_hooks(probe.probe, probe.TITLES)

        async with open_sessions(settings.data / "sessions.db", database) as sessions:
            adapter = AppAdapter(app, sessions, settings.data / "files", max_llm_calls)
            try:
                yield adapter
            finally:
                await adapter.close()

    return server.create_app(open_adapter, options)


def _resumable_app(agent: BaseAgent | Workflow | App) -> App:
    """Otherwise a SequentialAgent would skip the steps after a reply."""
    if not isinstance(agent, BaseAgent | Workflow | App):
        raise TypeError(f"The agent is a {type(agent).__name__}. Pass an ADK Agent, Workflow or App.")

    app = agent if isinstance(agent, App) else App(name=agent.name, root_agent=agent)
    return app.model_copy(update={"resumability_config": ResumabilityConfig(is_resumable=True)})
