# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves an executor of the A2A SDK, for an agent without a framework."""

import inspect
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Unpack

from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import Event, EventQueue
from a2a.types import AgentCard
from starlette.applications import Starlette

from .errors import UNCHECKED_REJECTION
from .marks import mark_of
from .outcomes import shows_failure
from .repeats import admit_call, note_result
from .replies import is_rejection
from .reports import Report, call_part, json_text, result_part, tool_reports
from .run import Run, current_run
from .running import pause, recorded, running
from .server import app
from .server.adapter import Adapter
from .server.card import default_card
from .server.settings import Settings
from .steps import Step
from .storage.database import Database
from .storage.gate import wait


def serve(executor: AgentExecutor, **options: Unpack[app.Options]) -> None:
    """Serves `create_app(executor, **options)` until the process gets SIGTERM or SIGINT."""
    app.serve(create_app(executor, **options))


def create_app(executor: AgentExecutor, **options: Unpack[app.Options]) -> Starlette:
    """Returns the ASGI app for an executor. That always gets a `context.current_task`, and must not create one.

    A restart fails the running tasks, unless the executor is marked as `idempotent`. It then gets the last message of
    each again, so it must decide everything from the task's history, and call each tool through `ToolCalls`.
    """

    @asynccontextmanager
    async def open_adapter(_settings: Settings, _database: Database) -> AsyncIterator[Adapter]:
        yield _ExecutorAdapter(executor)

    return app.create_app(open_adapter, options)


class ToolCalls:
    """Calls the tools of an executor, and reports them in the task's history.

    Create one in each run of `execute`. For the same message, the executor must make the same calls in the same order.
    """

    def __init__(self) -> None:
        self._run = current_run.get()
        self._reports = {(kind, report.get("id")): report for kind, report in tool_reports(self._run.task)}
        self._count = 0

    async def call(self, tool: Callable[..., Awaitable[Any]], *args: Any, **kwargs: Any) -> Any:
        """Returns the tool's result, which must be JSON. In a resumed task, a finished call returns its stored result.

        The task fails if the call's answer is lost, or if a restart has interrupted it and the tool has no mark.
        Without a mark, it also fails if the same call has already failed.
        """
        self._count += 1
        call = {"id": f"{self._run.message.message_id}#{self._count}", "name": tool.__name__}
        if stored := self._stored("tool_result", call):
            return json.loads(stored["response"])

        step = Step.call(call["id"], tool.__name__, mark_of(tool))
        arguments = inspect.signature(tool).bind(*args, **kwargs).arguments
        if self._stored("tool_call", call) and not step.mark.repeatable:
            self._run.fail_as_interrupted([step.title])

        await pause(self._run)
        admit_call(self._run, step, tool.__name__, arguments)
        with running(self._run, step):
            await wait(self._run.report([call_part({**call, "args": arguments}, read_only=step.mark.read_only)]))
            result = await tool(*args, **kwargs)

            # As a text, the result survives unchanged. A data part would turn each integer into a float.
            response = json_text(result)
            note_result(self._run, step, shows_failure=shows_failure(result))
            await wait(self._run.report([result_part({**call, "response": response})]))
        return result

    def _stored(self, kind: str, call: Report) -> Report | None:
        report = self._reports.get((kind, call["id"]))
        if report and report["name"] != call["name"]:
            self._run.fail(f"The executor calls {call['name']} where it called {report['name']} before a restart.")
        return report


class _ExecutorAdapter(Adapter):
    def __init__(self, executor: AgentExecutor) -> None:
        self._executor = executor
        self._name = type(executor).__name__

    async def card(self) -> AgentCard:
        return default_card(self._name, type(self._executor).__doc__ or self._name)

    async def execute(self, run: Run) -> None:
        # Nothing shows whether an executor still asks its question.
        if run.is_reply and run.follows_restart and is_rejection(run.message):
            run.forbids_work = UNCHECKED_REJECTION

        mark = mark_of(self._executor)
        if mark.repeatable:
            await self._executor.execute(run.context, run)
            return

        step = Step(run.message.message_id, f"the executor {self._name}", mark)
        async with recorded(run, step):
            await self._executor.execute(run.context, run)

    async def cancel(self, context: RequestContext) -> None:
        await self._executor.cancel(context, _DiscardingQueue())


class _DiscardingQueue(EventQueue):
    """The task is already canceled."""

    async def enqueue_event(self, event: Event) -> None:
        pass
