# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs a user's code as steps. A step is a tool's call, a node, a callback, or other code that may have a side effect.

A step is recorded before it begins. One that has begun never begins again after a restart, unless it has a mark.
Continuing after a question is no such repeat.
"""

import hashlib
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from .errors import describe_error, interruption
from .lost_answers import is_lost_answer
from .marks import Mark
from .run import Run, current_run
from .storage import steps
from .storage.gate import wait


@dataclass
class Step:
    id: str  # is unique within its task
    title: str  # such as "the node review"
    mark: Mark
    is_call: bool = False
    has_stable_id: bool = True  # the id is the same after a restart

    has_asked: bool = False  # it has ended with a question, and starts again after the reply
    lost_by: BaseException | None = None  # the first error that has left it without an answer
    has_reached_mcp_server: bool = False

    @classmethod
    def call(cls, call_id: str, tool: str, mark: Mark, *, has_stable_id: bool = True) -> Step:
        return cls(call_id, call_title(tool), mark, is_call=True, has_stable_id=has_stable_id)

    def note_error(self, error: BaseException) -> None:
        if self.lost_by is None and is_lost_answer(error):
            self.lost_by = error

    @property
    def doubt(self) -> str | None:
        """An idempotent call is in doubt too, because the model's next one would have another key."""
        if self.is_call and self.lost_by is not None and not self.mark.read_only:
            cause = describe_error(self.lost_by)
            return f"The agent got no answer to {self.title}: {cause}. Check whether that work was done."
        return None


current_step: ContextVar[Step | None] = ContextVar("current_step", default=None)


def call_title(tool: str) -> str:
    return f"a call of {tool}"


def idempotency_key() -> str:
    """Returns 32 hexadecimal digits that identify the running call or node.

    The key is the same when the step runs again after a restart. It differs for each other call, also in a job's retry.
    Inside an AgentTool or a sub-agent without checkpoints no such key exists, and asking for one fails the task.
    """
    step = current_step.get()
    if step is None:
        raise RuntimeError("idempotency_key() works only inside a tool or a node of a running task.")

    run = current_run.get()
    if not step.has_stable_id:
        run.fail(f"There is no idempotency key for {step.title}, because its sub-agent starts over after a restart.")
    return hashlib.sha256(f"{run.task.id}/{step.id}".encode()).hexdigest()[:32]


async def pause(run: Run) -> None:
    """Waits until a new step may start. What runs inside an open step doesn't wait, so that the step can finish."""
    while _must_wait(run):
        with run.counting_waiting_step():
            await wait(run.database.gate.opened())
    run.check()


def pause_thread(run: Run) -> None:
    while _must_wait(run):
        with run.counting_waiting_step():
            run.database.gate.opened().result()
    run.check()


@contextmanager
def running(run: Run, step: Step) -> Iterator[None]:
    """Runs a step that is already recorded. If a call's answer is lost, it fails the run before a model can retry."""
    run.check()

    # An async generator may be closed in another context, where a token would be invalid.
    outer = current_step.get()
    current_step.set(step)
    try:
        with run.counting_open_step():
            yield
    except BaseException as error:
        step.note_error(error)
        if step.doubt:
            run.fail_later(step.doubt)
        raise
    finally:
        current_step.set(outer)

    if step.doubt:
        run.fail(step.doubt)


@asynccontextmanager
async def recorded(run: Run, step: Step, *, inherited: bool) -> AsyncIterator[None]:
    """Records and runs a step. `inherited` is true if an adapter that recorded no steps may have begun it."""
    with running(run, step):
        await wait(_record_beginning(run, step, inherited))
        try:
            yield
        finally:
            await wait(_record_end(run, step))


@contextmanager
def recorded_in_thread(run: Run, step: Step, *, inherited: bool) -> Iterator[None]:
    with running(run, step):
        _record_beginning(run, step, inherited).result()
        try:
            yield
        finally:
            _record_end(run, step).result()


def _must_wait(run: Run) -> bool:
    return not run.database.gate.is_open and current_step.get() is None


def _record_beginning(run: Run, step: Step, inherited: bool) -> Future[None]:
    earlier = run.earlier_steps.pop(step.id, None)
    may_have_begun = inherited or earlier is not None
    is_repeatable = step.mark.repeatable and (earlier is None or earlier.repeatable)
    if may_have_begun and not is_repeatable:
        run.fail(interruption([step.title]))

    return run.database.write(lambda database: steps.begin(database, run.task.id, step.id, step.title, is_repeatable))


def _record_end(run: Run, step: Step) -> Future[None]:
    record = steps.discard if step.has_asked else steps.end
    return run.database.write(lambda database: record(database, run.task.id, step.id))
