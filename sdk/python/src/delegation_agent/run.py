# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""One attempt to handle a task's latest message. It ends with a question, with the task, or with the process."""

import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import NoReturn

from a2a.server.agent_execution import RequestContext
from a2a.server.events import Event, EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import Message, Part, Role, Task, TaskState, TaskStatusUpdateEvent

from .errors import TaskEndedError, TaskError
from .storage import tasks
from .storage.database import Database
from .storage.feed import Feed
from .storage.gate import wait
from .storage.steps import Entry

# After a step has ended, its framework needs a moment to store the output. Another branch may be waiting already.
SETTLING_SECONDS = 1.0


@dataclass(frozen=True)
class Start:
    """What was stored when a run began."""

    task: Task
    message: Message
    context: RequestContext
    progress: tasks.Progress
    steps: dict[str, Entry]  # of the earlier runs for the same message, by id


class Run(EventQueue):
    """Each event is durable when enqueue_event returns. The methods that aren't async work in any thread."""

    def __init__(self, start: Start, database: Database, feed: Feed, token_limit: int | None) -> None:
        self.task = start.task
        self.message = start.message
        self.context = start.context
        self.earlier_steps = start.steps
        self.is_resumed = start.progress.runs > 1
        self.is_inherited = start.progress.inherited
        self.database = database
        self.updater = TaskUpdater(self, start.task.id, start.task.context_id)
        self.failure: str | None = None
        self.has_ended = False

        self._feed = feed
        self._token_limit = token_limit
        self._progress = start.progress
        self._lock = threading.Lock()
        self._open_steps = 0
        self._waiting_steps = 0
        self._last_step_end = 0.0

    async def enqueue_event(self, event: Event) -> None:
        match event:
            case Task():
                event = TaskStatusUpdateEvent(task_id=self.task.id, context_id=event.context_id, status=event.status)
            case Message():
                event = tasks.status_update(self.task, TaskState.TASK_STATE_COMPLETED, event)

        await wait(self.publish(event))

    def publish(self, update: tasks.Update) -> Future[tasks.Update]:
        with self._lock:
            if self.has_ended:
                raise TaskEndedError("The task has already ended.")

            if isinstance(update, TaskStatusUpdateEvent) and tasks.is_settled(update.status):
                self.has_ended = True
                if self.failure:  # the framework has handled our exception
                    update = self._status(TaskState.TASK_STATE_FAILED, [Part(text=self.failure)])

            return self._feed.publish(update, self._progress)

    def report(self, parts: list[Part]) -> Future[tasks.Update]:
        """Adds a message to the task's history. As an artifact, it would be stored with every job."""
        return self.publish(self._status(TaskState.TASK_STATE_WORKING, parts))

    def fail_later(self, cause: str) -> None:
        """Lets no further step start, and has the task fail with its first cause, whatever the framework reports."""
        self.failure = self.failure or cause

    def fail(self, cause: str) -> NoReturn:
        self.fail_later(cause)
        raise TaskError(self.failure)

    def check(self) -> None:
        """Raises if the run must not go on."""
        if self.has_ended:
            raise TaskEndedError("The task has already ended.")
        if self.failure:
            raise TaskError(self.failure)

    def count_tokens(self, input_tokens: int, output_tokens: int) -> None:
        """Counts a model call. The next update stores that."""
        with self._lock:
            self._progress = replace(
                self._progress,
                input_tokens=self._progress.input_tokens + input_tokens,
                output_tokens=self._progress.output_tokens + output_tokens,
            )

    def note_uncounted_tokens(self) -> None:
        with self._lock:
            self._progress = replace(self._progress, lacks_tokens=True)

        if self._token_limit is not None:
            self.fail_later("A model reports no tokens, so token_limit can't apply. Have it report them.")

    def check_model_call(self) -> None:
        self.check()

        used = self._progress.input_tokens + self._progress.output_tokens
        if self._token_limit is not None and used >= self._token_limit:
            self.fail(
                f"The task stopped at its limit of {self._token_limit} tokens. Ask for less, or raise token_limit."
            )

    @property
    def is_parked(self) -> bool:
        """True if the run only waits for the gate, so that it can resume in another process without a loss."""
        has_settled = time.monotonic() - self._last_step_end > SETTLING_SECONDS
        return self._waiting_steps > 0 and self._open_steps == 0 and has_settled

    @contextmanager
    def counting_open_step(self) -> Iterator[None]:
        with self._lock:
            self._open_steps += 1
        try:
            yield
        finally:
            with self._lock:
                self._last_step_end = time.monotonic()
                self._open_steps -= 1

    @contextmanager
    def counting_waiting_step(self) -> Iterator[None]:
        with self._lock:
            self._waiting_steps += 1
        try:
            yield
        finally:
            with self._lock:
                self._waiting_steps -= 1

    def _status(self, state: TaskState, parts: list[Part]) -> TaskStatusUpdateEvent:
        message = Message(
            message_id=str(uuid.uuid4()),
            task_id=self.task.id,
            context_id=self.task.context_id,
            role=Role.ROLE_AGENT,
            parts=parts,
        )
        return tasks.status_update(self.task, state, message)


# Outside a task, this is unset, and the frameworks run as usual.
current_run: ContextVar[Run] = ContextVar("current_run")
