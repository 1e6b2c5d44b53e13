# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Waits for an MCP server that can't be reached. What provably wasn't sent isn't in doubt, and is tried again."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Protocol

from .errors import TaskEndedError, TaskError
from .mcp_calls import Exchange, current_exchange
from .run import Run
from .steps import Step, current_step
from .storage.gate import wait

FIRST_DELAY_SECONDS = 0.5
MAX_DELAY_SECONDS = 10.0

UNREACHABLE = "The MCP server can't be reached."  # the result of a call that is withdrawn

logger = logging.getLogger(__name__)


class Record(Protocol):
    """What shows after a crash that a call may have run."""

    async def withdraw(self) -> None: ...

    async def renew(self) -> None: ...


async def when_reachable[T](
    run: Run,
    purpose: str,
    attempt: Callable[[], Awaitable[T]],
    *,
    is_error: Callable[[T], bool] = lambda _result: False,
    record: Record | None = None,
) -> T:
    """Repeats an attempt while it fails before any call has left. The attempt must run only a framework's own code.

    `purpose` completes "The agent can't". `is_error` recognizes a result that the framework has made of an exception.
    `record` is that of the current step, if the attempt is a call. It is withdrawn during each wait, so that a restart
    or a cancellation finds no call in doubt.
    """
    deadline = time.monotonic() + run.process.mcp_wait_seconds
    delay = FIRST_DELAY_SECONDS

    while True:
        exchange = Exchange()
        cause: Exception | None = None
        try:
            with current_exchange.set(exchange):
                result = await attempt()
            if exchange.arrivals or not is_error(result):
                return result
        except Exception as error:
            if exchange.arrivals or isinstance(error, TaskError | TaskEndedError):
                raise
            cause = error

        if record:
            await record.withdraw()

        run.check()
        if exchange.is_denied:
            run.fail(f"The agent can't {purpose}, because the server refuses its credentials. Check them.")

        remaining = deadline - time.monotonic()
        if remaining <= 0:
            logger.error("Task %s has given up waiting for an MCP server", run.task.id, exc_info=cause)
            run.fail(f"The agent can't {purpose}. Check the server, and see the agent's log.")
        if delay == FIRST_DELAY_SECONDS:
            logger.warning("Task %s waits, because the agent can't %s", run.task.id, purpose)

        await _idle(run, min(delay, remaining), current_step.get() if record else None)
        delay = min(2 * delay, MAX_DELAY_SECONDS)

        if record:
            await record.renew()


async def _idle(run: Run, seconds: float, withdrawn: Step | None) -> None:
    """A drain can end meanwhile. Inside a step that is still open, the attempts go on, so that it can finish."""
    is_inside_step = any(step.is_open for step in withdrawn.around) if withdrawn else current_step.get() is not None

    with run.activity.waiting_step(was_open=withdrawn is not None):
        await asyncio.sleep(seconds)
        if not is_inside_step:
            await wait(run.database.gate.opened())
    run.check()
