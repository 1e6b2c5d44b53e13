# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Stores the updates of tasks, and passes them on to the requests that follow a task."""

import asyncio
import sqlite3
from collections.abc import AsyncGenerator
from concurrent.futures import Future

from a2a.types import Task
from a2a.utils.errors import TaskNotFoundError

from . import tasks
from .database import Database, Transaction
from .gate import wait
from .tasks import Update


class Feed:
    """Followers join in the database's order of writes, so that none misses an update or gets one twice."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._loop = asyncio.get_running_loop()
        self._followers: dict[str, set[asyncio.Queue[Update]]] = {}

    def publish(self, update: Update, progress: tasks.Progress | None = None) -> Future[Update]:
        def apply(database: sqlite3.Connection) -> Update:
            tasks.apply(database, update, progress)
            return update

        return self.write(apply)

    def write[T: Update](self, transaction: Transaction[T]) -> Future[T]:
        """Runs a transaction that returns the update that it has made."""
        return self._database.write(transaction, lambda update: self._loop.call_soon_threadsafe(self._notify, update))

    async def follow(self, task_id: str, history_length: int) -> AsyncGenerator[Task | Update]:
        """Yields a task, and then each of its updates."""
        updates: asyncio.Queue[Update] = asyncio.Queue()

        def snapshot(database: sqlite3.Connection) -> Task:
            row = tasks.find(database, task_id)
            if row is None:
                raise TaskNotFoundError
            return tasks.complete(database, row.head, history_length)

        def join(_task: Task) -> None:
            self._loop.call_soon_threadsafe(self._join, task_id, updates)

        try:
            task = await wait(self._database.write(snapshot, join))
            yield task
            while True:
                yield await updates.get()
        finally:
            updates.shutdown()
            self._leave(task_id, updates)

    def _join(self, task_id: str, updates: asyncio.Queue[Update]) -> None:
        self._followers.setdefault(task_id, set()).add(updates)

    def _leave(self, task_id: str, updates: asyncio.Queue[Update]) -> None:
        if remaining := self._followers.pop(task_id, set()) - {updates}:
            self._followers[task_id] = remaining

    def _notify(self, update: Update) -> None:
        for updates in list(self._followers.get(update.task_id, ())):
            try:
                updates.put_nowait(update)
            except asyncio.QueueShutDown:  # the follower left before it had joined
                self._leave(update.task_id, updates)
