# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Starts, resumes, cancels and drains the runs of tasks."""

import asyncio
import logging
import sqlite3
from dataclasses import replace
from functools import partial

from a2a.server.agent_execution import RequestContext
from a2a.server.context import ServerCallContext
from a2a.server.routes.common import StarletteUser
from a2a.types import Part, SendMessageRequest, Task, TaskState
from starlette.authentication import SimpleUser

from ..errors import TaskEndedError, TaskError, describe_error
from ..run import Process, Run, Start, current_run
from ..storage import attempts, messages, steps, tasks
from ..storage.gate import wait
from .adapter import Adapter

MAX_RUNS = 5  # of one message, so that a task that crashes the agent doesn't do so forever

logger = logging.getLogger(__name__)


class Supervisor:
    def __init__(self, adapter: Adapter, process: Process) -> None:
        self._adapter = adapter
        self._process = process
        self._database = process.database
        self._runs: dict[asyncio.Task[None], Run | None] = {}

    def start(self, task_id: str, caller: ServerCallContext | None = None, delay: float = 0) -> None:
        """Handles a task's latest message in the background, unless the task is canceled during the delay."""
        work = asyncio.create_task(self._supervise(task_id, caller, delay), name=task_id)
        self._runs[work] = None
        work.add_done_callback(self._runs.pop)

    async def cancel(self, task: Task, context: RequestContext) -> None:
        """Raises TaskEndedError if the task has ended."""
        await wait(self._process.feed.publish(tasks.status_update(task, TaskState.TASK_STATE_CANCELED)))

        for work, run in self._runs.items():
            if run and run.task.id == task.id:
                run.has_ended = True  # a tool's thread can't be canceled
                work.cancel()

        try:
            await self._adapter.cancel(context)
        except Exception:
            logger.exception("The executor's cancel has failed for task %s", task.id)

    async def drain(self) -> None:
        """Starts no further step, and returns once the open ones have finished."""
        self._database.gate.close()
        while not all(run is None or run.activity.is_parked for run in self._runs.values()):
            await asyncio.sleep(0.1)

    async def stop(self) -> None:
        """Abandons all runs, which resume in the next process."""
        self._database.stop_writing()
        for work, run in self._runs.items():
            work.cancel()
            if run:
                run.has_ended = True

        if self._runs:
            await asyncio.wait(self._runs, timeout=5)

    async def _supervise(self, task_id: str, caller: ServerCallContext | None, delay: float) -> None:
        try:
            await asyncio.sleep(delay)
            await wait(self._database.gate.opened())
            start = await wait(self._database.write(partial(begin_run, task_id=task_id, caller=caller)))

            run = Run(start, self._process)
            self._runs[_current_task()] = run
            current_run.set(run)
            await self._execute(run, start.progress)
        except TaskEndedError:
            pass
        except Exception:
            logger.exception("Task %s can't run", task_id)

    async def _execute(self, run: Run, progress: tasks.Progress) -> None:
        try:
            _check_resumption(run, progress)
            await self._adapter.execute(run)
            cause = "The agent stopped without a result or a question."
        except asyncio.CancelledError:
            cause = "The agent's code has canceled itself."
        except Exception as error:
            cause = describe_error(error)
            if not run.has_ended and not isinstance(error, TaskError):
                logger.exception("Task %s failed", run.task.id)

        if not run.has_ended:
            await run.updater.failed(run.updater.new_agent_message([Part(text=cause)]))


def _current_task() -> asyncio.Task[None]:
    task = asyncio.current_task()
    assert task is not None
    return task


def _check_resumption(run: Run, progress: tasks.Progress) -> None:
    interrupted = [step for step in run.earlier_steps.values() if step.open]
    if unsafe := [step.title for step in interrupted if not step.repeatable]:
        run.fail_as_interrupted(unsafe)
    if progress.runs > MAX_RUNS:
        run.fail(f"The task was interrupted {MAX_RUNS} times.", in_doubt=[step.title for step in interrupted])

    run.check()


def begin_run(database: sqlite3.Connection, task_id: str, caller: ServerCallContext | None) -> Start:
    row = tasks.require_unfinished(database, task_id)
    progress = replace(row.progress, runs=row.progress.runs + 1)
    tasks.apply(database, tasks.status_update(row.head, TaskState.TASK_STATE_WORKING), progress)

    task = tasks.complete(database, tasks.require_unfinished(database, task_id).head, tasks.WHOLE_HISTORY)
    message = next(message for message in task.history if message.message_id == progress.message_id)
    metadata = messages.request_metadata(database, row.caller, message.message_id)

    request = SendMessageRequest(message=message, metadata=metadata)
    context = RequestContext(caller or _restored_caller(row.caller), request, task.id, task.context_id, task)
    return Start(
        task=task,
        message=message,
        context=context,
        progress=progress,
        steps=steps.entries(database, task_id),
        failed_calls=attempts.failed_calls(database, task_id),
        inner_work=attempts.inner_work(database, task_id),
    )


def _restored_caller(name: str) -> ServerCallContext:
    """A resumed task knows its caller's name, but not the headers of the request."""
    return ServerCallContext(user=StarletteUser(SimpleUser(name))) if name else ServerCallContext()
