# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Delays the ASGI server's shutdown until the open steps have finished. The server keeps serving meanwhile."""

import asyncio
import logging
import signal
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType

from .settings import is_in_pod

# In a pod there is no limit, because the kubelet kills the agent after terminationGracePeriodSeconds.
DRAIN_SECONDS = 60

logger = logging.getLogger(__name__)


@contextmanager
def drain_at_signal(drain: Callable[[], Awaitable[None]]) -> Iterator[None]:
    """Puts the drain before the server's own handlers of SIGTERM and SIGINT. A second signal cuts it short."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    loop = asyncio.get_running_loop()
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    draining: list[asyncio.Task[None]] = []

    def restore() -> None:
        for number, handler in handlers.items():
            signal.signal(number, handler)

    async def drain_and_stop(number: int) -> None:
        logger.warning("Finishing the open steps before the shutdown. Send the signal again to stop at once")
        with suppress(TimeoutError, asyncio.CancelledError):
            await asyncio.wait_for(drain(), None if is_in_pod() else DRAIN_SECONDS)

        restore()
        signal.raise_signal(number)

    def react(number: int) -> None:
        if draining:
            draining[0].cancel()
        else:
            draining.append(loop.create_task(drain_and_stop(number)))

    def handle(number: int, _frame: FrameType | None) -> None:
        loop.call_soon_threadsafe(react, number)

    for number in handlers:
        signal.signal(number, handle)
    try:
        yield
    finally:
        restore()
