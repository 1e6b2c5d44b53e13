# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Connects the server to an ADK app."""

from functools import partial
from pathlib import Path
from typing import cast

from a2a.types import AgentCard, Part, Task
from google.adk import Runner, Workflow
from google.adk.a2a.executor.a2a_agent_executor import A2aAgentExecutor
from google.adk.a2a.executor.config import A2aAgentExecutorConfig
from google.adk.a2a.executor.interceptors.include_artifacts_in_a2a_event import (
    include_artifacts_in_a2a_event_interceptor,
)
from google.adk.a2a.utils.agent_card_builder import AgentCardBuilder
from google.adk.agents import BaseAgent
from google.adk.apps import App
from google.adk.artifacts import FileArtifactService

from ..run import Run
from ..server.adapter import Adapter
from .attempt import Attempt, current_attempt
from .conversion import model_part, run_request, task_events
from .declaration import reports_all_work
from .hooks import guard_plugin
from .runner import ResumingRunner
from .storage import Names, SessionStore
from .watcher import CallWatcher


class AppAdapter(Adapter):
    """Each file that a tool saves becomes an artifact of the task."""

    def __init__(self, app: App, sessions: SessionStore, files: Path, max_llm_calls: int) -> None:
        self.reports_all_work = reports_all_work(app)

        self._app = app
        self._sessions = sessions
        self._files = FileArtifactService(files)
        self._runners: dict[Names, Runner] = {}
        self._config = A2aAgentExecutorConfig(
            request_converter=partial(run_request, max_llm_calls=max_llm_calls),
            a2a_part_converter=model_part,
            event_converter=task_events,
            execute_interceptors=[include_artifacts_in_a2a_event_interceptor],
        )

        for plugin in app.plugins:
            guard_plugin(plugin)

    async def card(self) -> AgentCard:
        card: AgentCard = await AgentCardBuilder(agent=_root(self._app)).build()
        card.default_input_modes.append("application/pdf")
        return card

    async def execute(self, run: Run) -> None:
        if _starts_task_with_tool_part(run):
            cause = "A new task can't start with a tool's call or response. Reply to the task that asked."
            await run.updater.reject(run.updater.new_agent_message([Part(text=cause)]))
            return
        if _has_result(run.task):  # ADK would add it a second time
            await run.updater.complete()
            return

        # ADK 2.17 shows no plugin the model calls that summarize a session.
        if self._app.events_compaction_config:
            run.note_uncounted_tokens()

        current_attempt.set(Attempt(run))
        names = await self._sessions.names_of(run.task.context_id)
        runner = self._runner(names or Names(self._app.name, _root(self._app).name))

        # Without use_legacy, a caller could select ADK's other executor, which adds artifacts before the work is done.
        await A2aAgentExecutor(runner=runner, config=self._config, use_legacy=True).execute(run.context, run)

    async def forget(self, context_id: str) -> None:
        for app_name, user_id in await self._sessions.owners_of(context_id):
            # ADK makes up a user for each anonymous conversation. A real user's files and state outlive it.
            is_anonymous = user_id == f"A2A_USER_{context_id}"

            scope = {"app_name": app_name, "user_id": user_id, "session_id": context_id}
            for filename in await self._files.list_artifact_keys(**scope):
                if is_anonymous or not filename.startswith("user:"):
                    await self._files.delete_artifact(**scope, filename=filename)

            await self._sessions.delete_session(app_name, user_id, context_id)
            if is_anonymous:
                await self._sessions.delete_user_state(app_name, user_id)

    async def close(self) -> None:
        for runner in self._runners.values():
            await runner.close()

    def _runner(self, names: Names) -> Runner:
        """A conversation keeps the names under which it began. Under others, ADK would lose its open approvals."""
        if names not in self._runners:
            runner = ResumingRunner(
                app=_renamed(self._app, names), session_service=self._sessions, artifact_service=self._files
            )
            runner.plugin_manager.plugins.insert(0, CallWatcher("call_watcher"))
            self._runners[names] = runner

        return self._runners[names]


def _root(app: App) -> BaseAgent | Workflow:
    return cast(BaseAgent | Workflow, app.root_agent)


def _renamed(app: App, names: Names) -> App:
    root = _root(app)
    if isinstance(root, BaseAgent) and names.root and not root.find_agent(names.root):
        root = root.clone({"name": names.root})
    elif not isinstance(root, BaseAgent) and names.root not in (None, root.name):
        root = root.model_copy(update={"name": names.root})

    return app.model_copy(update={"name": names.app, "root_agent": root})


def _starts_task_with_tool_part(run: Run) -> bool:
    """ADK 2.17 acts on a confirmation in any task of the context, so whoever may start a task could approve."""
    is_first = run.message.message_id == run.task.history[0].message_id
    return is_first and any("adk_type" in part.metadata for part in run.message.parts)


def _has_result(task: Task) -> bool:
    """ADK 2.17 names the artifact of each saved file, but not that of the result."""
    return any(not artifact.name for artifact in task.artifacts)
