# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs transactions on one SQLite file, and repeats a save until it works."""

import asyncio
import fcntl
import logging
import sqlite3
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from ..errors import TaskEndedError
from .gate import Gate, wait

RETRY_SECONDS = 1.0

logger = logging.getLogger(__name__)

type Transaction[T] = Callable[[sqlite3.Connection], T]


class DatabaseInUseError(RuntimeError):
    pass


class Database:
    """Writes in the order of their submission, in a thread of its own. Reads don't wait for that thread."""

    def __init__(self, path: Path | None) -> None:
        """Without a path, the database is in memory, and only its writes see its tables."""
        self.gate = Gate()
        self._closing = threading.Event()
        self._resources = ExitStack()

        if path:
            path.parent.mkdir(parents=True, exist_ok=True)
            self._lock(path)

        self._write_connection = self._connect(path)
        self._read_connection = self._connect(path)
        self._writer = self._resources.enter_context(ThreadPoolExecutor(1, "task-writer"))
        self._reader = self._resources.enter_context(ThreadPoolExecutor(1, "task-reader"))

    def write[T](self, transaction: Transaction[T], then: Callable[[T], object] | None = None) -> Future[T]:
        """Returns a future that is done once the transaction is durable. `then` runs before any later write."""
        self.require_open()
        return self._writer.submit(self._write, transaction, then)

    async def read[T](self, transaction: Transaction[T]) -> T:
        return await wait(self._reader.submit(_transact, self._read_connection, transaction))

    async def save[T](self, attempt: Callable[[], Awaitable[T]], failure: type[Exception]) -> T:
        """Makes a save in a framework's own database, and treats a failure like one of ours."""
        with ExitStack() as holds:
            while True:
                self.require_open()
                try:
                    return await attempt()
                except failure as error:
                    self._note_failure(holds, error)
                await asyncio.sleep(RETRY_SECONDS)

    def require_open(self) -> None:
        if self._closing.is_set():
            raise TaskEndedError("The agent is stopping.")

    def stop_writing(self) -> None:
        """Leaves the files as a crash would, so that a run that is canceled afterwards can resume."""
        self._closing.set()
        self.gate.abandon()

    def close(self) -> None:
        self.stop_writing()
        self._resources.close()

    def _write[T](self, transaction: Transaction[T], then: Callable[[T], object] | None) -> T:
        with ExitStack() as holds:
            while True:
                self.require_open()
                try:
                    result = _transact(self._write_connection, transaction)
                    break
                except sqlite3.OperationalError as error:
                    self._note_failure(holds, error)
                self._closing.wait(RETRY_SECONDS)

        if then:
            then(result)
        return result

    def _note_failure(self, holds: ExitStack, error: Exception) -> None:
        if self.gate.is_open:
            logger.error("A save has failed, so no work starts until it succeeds. Check the volume", exc_info=error)

        with holds.pop_all():
            holds.enter_context(self.gate.closed())

    def _lock(self, path: Path) -> None:
        """A second process would resume tasks that the first is still running. The lock ends with the process."""
        lock = self._resources.enter_context(open(f"{path}.lock", "w"))
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            raise DatabaseInUseError(f"Another agent uses {path}. Run one replica, or set DATA for each.") from None

    def _connect(self, path: Path | None) -> sqlite3.Connection:
        connection = sqlite3.connect(path or ":memory:", autocommit=True, check_same_thread=False)
        self._resources.callback(connection.close)
        connection.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON")
        return connection


def _transact[T](connection: sqlite3.Connection, transaction: Transaction[T]) -> T:
    connection.execute("BEGIN")
    try:
        result = transaction(connection)
        connection.execute("COMMIT")
        return result
    finally:
        if connection.in_transaction:  # SQLite rolls back by itself after some errors
            connection.execute("ROLLBACK")
