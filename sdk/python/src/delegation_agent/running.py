# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs a user's code as steps.

A step is recorded before it begins. One that has begun never begins again after a restart, unless it has a mark.
Continuing after a question is no such repeat.
"""

from collections.abc import AsyncIterator, Iterator
from concurrent.futures import Future
from contextlib import asynccontextmanager, contextmanager
from functools import partial

from .repeats import note_error, note_work, refuse_retry
from .run import Run
from .steps import Step, current_step, enclosing_steps
from .storage import steps
from .storage.gate import wait


async def pause(run: Run) -> None:
    """Waits until a new step may start. What runs inside an open step doesn't wait, so that the step can finish."""
    while _must_wait(run):
        with run.activity.waiting_step():
            await wait(run.database.gate.opened())
    run.check()


def pause_thread(run: Run) -> None:
    while _must_wait(run):
        with run.activity.waiting_step():
            run.database.gate.opened().result()
    run.check()


@contextmanager
def enclosing(run: Run, step: Step) -> Iterator[None]:
    """Notes the work inside a step, and the exception that ends it. It is enough for a node without code of its own."""
    refuse_retry(run, step)

    step.around = enclosing_steps.get()
    if step.is_work:
        note_work(run, step)

    # An async generator may be closed in another context, where a token would be invalid.
    enclosing_steps.set((*step.around, step))
    try:
        yield
    except BaseException as error:
        note_error(run, step, error)
        raise
    finally:
        enclosing_steps.set(step.around)


@contextmanager
def running(run: Run, step: Step) -> Iterator[None]:
    """Runs a step that is already recorded. If its answer is lost, it fails the run before a model can retry."""
    run.check()
    if run.forbids_work and not step.mark.read_only:
        run.fail(run.forbids_work)

    outer = current_step.get()
    current_step.set(step)
    step.is_open = True
    try:
        with run.activity.open_step(), enclosing(run, step):
            yield
    finally:
        current_step.set(outer)
        if step.doubt:
            run.fail_later(step.doubt, in_doubt=[step.title])

    if step.doubt:
        run.check()


@asynccontextmanager
async def recorded(run: Run, step: Step) -> AsyncIterator[None]:
    """Records and runs a step."""
    with running(run, step):
        await wait(record_beginning(run, step))
        try:
            yield
        finally:
            await wait(_record_end(run, step))


@contextmanager
def recorded_in_thread(run: Run, step: Step) -> Iterator[None]:
    with running(run, step):
        record_beginning(run, step).result()
        try:
            yield
        finally:
            _record_end(run, step).result()


def record_beginning(run: Run, step: Step) -> Future[None]:
    earlier = run.earlier_steps.pop(step.id, None)
    if earlier and not (earlier.repeatable and step.mark.repeatable):
        run.fail_as_interrupted([step.title])

    entry = steps.Entry(step.title, step.mark.repeatable, open=True)
    return run.database.write(partial(steps.begin, task_id=run.task.id, step_id=step.id, entry=entry))


def forget(run: Run, step: Step) -> Future[None]:
    """Lets a step begin again after a restart, even without a mark."""
    return run.database.write(partial(steps.discard, task_id=run.task.id, step_id=step.id))


def _must_wait(run: Run) -> bool:
    return not run.database.gate.is_open and current_step.get() is None


def _record_end(run: Run, step: Step) -> Future[None]:
    if step.has_asked:
        return forget(run, step)
    return run.database.write(partial(steps.end, task_id=run.task.id, step_id=step.id))
