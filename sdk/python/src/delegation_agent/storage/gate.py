# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Holds back new work while a save fails or the agent shuts down."""

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager

from ..errors import TaskEndedError


async def wait[T](future: Future[T]) -> T:
    """Awaits a future that others may share, or whose write must happen even if the waiting task is canceled."""
    return await asyncio.shield(asyncio.wrap_future(future))


class Gate:
    """Is open unless something holds it closed. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._holds = 0
        self._opened: Future[None] = Future()
        self._opened.set_result(None)

    @property
    def is_open(self) -> bool:
        return self._holds == 0

    def opened(self) -> Future[None]:
        """Returns a future that is done once the gate is open. It raises TaskEndedError if that will never be."""
        return self._opened

    def close(self) -> None:
        with self._lock:
            self._holds += 1
            if self._holds == 1:
                self._opened = Future()

    @contextmanager
    def closed(self) -> Iterator[None]:
        self.close()
        try:
            yield
        finally:
            with self._lock:
                self._holds -= 1
                if self._holds == 0:
                    self._opened.set_result(None)

    def abandon(self) -> None:
        """Closes the gate for good, and releases the threads that wait, which would keep the process from ending."""
        self.close()
        with self._lock:
            if not self._opened.done():
                self._opened.set_exception(TaskEndedError("The agent is stopping."))
