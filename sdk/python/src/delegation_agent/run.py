# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""One attempt to handle a task's latest message. It ends with a question, with the task, or with the process."""

import threading
import uuid
from collections.abc import Iterable
from concurrent.futures import Future
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any, NoReturn

from a2a.server.agent_execution import RequestContext
from a2a.server.events import Event, EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import Message, Part, Role, Task, TaskState, TaskStatusUpdateEvent

from .activity import Activity
from .errors import TaskEndedError, TaskError
from .reports import agent_message, doubt_part
from .steps import is_call_title
from .storage import tasks
from .storage.attempts import FailedCall
from .storage.database import Database, Transaction
from .storage.feed import Feed
from .storage.gate import wait
from .storage.steps import Entry


@dataclass(frozen=True)
class Process:
    """What all runs share from an agent's start until its end."""

    database: Database
    feed: Feed
    token_limit: int | None = None
    mcp_wait_seconds: float = 0
    id: str = field(default_factory=lambda: uuid.uuid4().hex)


@dataclass(frozen=True)
class Start:
    """What was stored when a run began."""

    task: Task
    message: Message
    context: RequestContext
    progress: tasks.Progress
    steps: dict[str, Entry]  # of the earlier runs for the same message, by id
    failed_calls: dict[str, FailedCall]
    inner_work: dict[str, str]


class Run(EventQueue):
    """Each event is durable when enqueue_event returns. The methods that aren't async work in any thread."""

    def __init__(self, start: Start, process: Process) -> None:
        self.process = process
        self.database = process.database
        self.task = start.task
        self.message = start.message
        self.context = start.context
        self.updater = TaskUpdater(self, start.task.id, start.task.context_id)
        self.activity = Activity()
        self.lock = threading.RLock()

        self.is_resumed = start.progress.runs > 1
        self.is_reply = start.message.message_id != start.task.history[0].message_id
        # True if another process has begun the task or asked its question, so that the code may have changed.
        self.follows_restart = self.is_resumed or (self.is_reply and start.progress.asked_in != process.id)
        # True if the run's question comes from an earlier run, and not from the code.
        self.repeats_question = False

        self.earlier_steps = start.steps
        self.earlier_inner_work = start.inner_work
        self.failed_calls = start.failed_calls
        # The steps that must not be retried, by their ids. Each has the cause, and the title of the work that is done.
        self.spent_steps: dict[str, tuple[str, str]] = {}
        self.forbids_work = ""  # if set, only read-only steps may begin, and any other fails the run with this cause

        self.has_ended = False
        # Is done once what the run has noted so far is stored. A framework must not store a call's outcome before.
        self.stored: Future[Any] = Future()
        self.stored.set_result(None)

        self._progress = start.progress
        self._in_doubt: set[str] = set()

    @property
    def failure(self) -> str:
        return self._progress.failure

    async def enqueue_event(self, event: Event) -> None:
        match event:
            case Task():
                event = TaskStatusUpdateEvent(task_id=self.task.id, context_id=event.context_id, status=event.status)
            case Message():
                event = tasks.status_update(self.task, TaskState.TASK_STATE_COMPLETED, event)

        await wait(self.publish(event))

    def publish(self, update: tasks.Update) -> Future[tasks.Update]:
        with self.lock:
            if self.has_ended:
                raise TaskEndedError("The task has already ended.")

            if isinstance(update, TaskStatusUpdateEvent):
                if tasks.is_settled(update.status):
                    update = self._settle(update)

                # ADK 2.18 gives the result of a sub-agent with mode="task" the user's role, as if it were a reply.
                if update.status.HasField("message"):
                    update.status.message.role = Role.ROLE_AGENT

            return self.process.feed.publish(update, self._progress)

    def report(self, parts: list[Part]) -> Future[tasks.Update]:
        """Adds a message to the task's history. As an artifact, it would be stored with every job."""
        return self.publish(self._status(TaskState.TASK_STATE_WORKING, parts))

    def store(self, transaction: Transaction[None]) -> None:
        """Writes without waiting. The write precedes every later one, such as the record of the next step."""
        with self.lock:
            self.stored = self.database.write(transaction)

    def fail_later(self, cause: str, *, in_doubt: Iterable[str] = ()) -> None:
        """Lets no further step start, and has the task fail with its first cause, also if a restart comes first.

        `in_doubt` has the titles of steps that may have done their work. Each is reported as an open call, so that the
        job isn't retried without a check. A call already has its report.
        """
        with self.lock:
            titles = {title for title in in_doubt if not is_call_title(title)} - self._in_doubt
            if self.failure and not titles:
                return

            self._in_doubt |= titles
            self._progress = replace(self._progress, failure=self.failure or cause)
            if not self.has_ended:
                self.stored = self.report([doubt_part(title) for title in sorted(titles)])

    def fail(self, cause: str, *, in_doubt: Iterable[str] = ()) -> NoReturn:
        self.fail_later(cause, in_doubt=in_doubt)
        raise TaskError(self.failure)

    def fail_as_interrupted(self, titles: list[str]) -> NoReturn:
        """Fails because steps that may have run must not run again."""
        steps = " and ".join(sorted(set(titles)))
        self.fail(f"The agent restarted during {steps}, which isn't marked as read-only or idempotent", in_doubt=titles)

    def check(self) -> None:
        """Raises if the run must not go on."""
        if self.has_ended:
            raise TaskEndedError("The task has already ended.")
        if self.failure:
            raise TaskError(self.failure)

    def count_tokens(self, input_tokens: int, output_tokens: int) -> None:
        """Counts a model call. The next update stores that."""
        with self.lock:
            self._progress = replace(
                self._progress,
                input_tokens=self._progress.input_tokens + input_tokens,
                output_tokens=self._progress.output_tokens + output_tokens,
            )

    def note_uncounted_tokens(self) -> None:
        with self.lock:
            self._progress = replace(self._progress, lacks_tokens=True)

        if self.process.token_limit is not None:
            self.fail_later("A model reports no tokens, so token_limit can't apply. Have it report them.")

    def check_model_call(self) -> None:
        self.check()

        limit = self.process.token_limit
        used = self._progress.input_tokens + self._progress.output_tokens
        if limit is not None and used >= limit:
            self.fail(f"The task stopped at its limit of {limit} tokens. Ask for less, or raise token_limit.")

    def _settle(self, update: TaskStatusUpdateEvent) -> TaskStatusUpdateEvent:
        """Ends the run, and returns its last update."""
        self.has_ended = True
        if self.failure:  # the framework has handled our exception
            return self._status(TaskState.TASK_STATE_FAILED, [Part(text=self.failure)])

        is_unchecked = self.repeats_question and self.follows_restart
        self._progress = replace(self._progress, asked_in="" if is_unchecked else self.process.id)
        return update

    def _status(self, state: TaskState, parts: list[Part]) -> TaskStatusUpdateEvent:
        return tasks.status_update(self.task, state, agent_message(self.task, parts) if parts else None)


# Outside a task, this is unset, and the frameworks run as usual.
current_run: ContextVar[Run] = ContextVar("current_run")
