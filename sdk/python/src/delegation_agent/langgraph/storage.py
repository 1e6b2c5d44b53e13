# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps a graph's checkpoints in SQLite."""

import sqlite3
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import aiosqlite
from a2a.types import Task
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver

from ..storage.database import Database
from .checkpoints import Write

# A checkpoint's metadata has the id of its task under this key.
TAG = "a2a_task"

# The saver's alist would make a query for each checkpoint. This is the order in which LangGraph applies writes.
_TASK_WRITES = f"""
SELECT checkpoint_ns, checkpoint_id, task_id, channel, writes.type, value
FROM checkpoints JOIN writes USING (thread_id, checkpoint_ns, checkpoint_id)
WHERE thread_id = ? AND CAST(metadata AS TEXT) ->> '$.{TAG}' = ?
ORDER BY checkpoint_id, task_path, task_id, idx
"""

# Each checkpoint has the whole conversation, so together they would grow with the square of its length. A task needs
# only the latest, and the writes and metadata of the others. A DeltaChannel is rebuilt from earlier ones, so they stay.
_COMPACTION = """
CREATE TEMP TRIGGER compact AFTER INSERT ON checkpoints
WHEN CAST(NEW.metadata AS TEXT) ->> '$.counters_since_delta_snapshot' IS NULL
BEGIN
    UPDATE checkpoints SET type = 'null', checkpoint = x''
    WHERE thread_id = NEW.thread_id AND checkpoint_ns = NEW.checkpoint_ns AND checkpoint_id = NEW.parent_checkpoint_id;
END
"""


@asynccontextmanager
async def open_checkpoints(path: Path, database: Database) -> AsyncIterator[CheckpointStore]:
    path.parent.mkdir(parents=True, exist_ok=True)

    async with aiosqlite.connect(path) as connection:
        store = CheckpointStore(connection, database)
        await store.setup()
        await connection.execute("PRAGMA secure_delete = FAST")  # some builds would write zeros over each checkpoint
        await connection.execute("PRAGMA wal_autocheckpoint = 8000")  # by default, a large one is always written twice
        await connection.execute(_COMPACTION)
        yield store


class CheckpointStore(AsyncSqliteSaver):
    """Repeats a save that has failed."""

    def __init__(self, connection: aiosqlite.Connection, database: Database) -> None:
        super().__init__(connection)
        self._database = database

    async def aput(self, *args: Any, **options: Any) -> RunnableConfig:
        return await self._save(partial(super().aput, *args, **options))

    async def aput_writes(self, *args: Any, **options: Any) -> None:
        await self._save(partial(super().aput_writes, *args, **options))

    async def task_writes(self, task: Task) -> list[Write]:
        """Returns them oldest first. The state can't replace them: it has earlier tasks, and no sub-agents."""
        async with self.lock:
            rows = await self.conn.execute_fetchall(_TASK_WRITES, [task.context_id, task.id])

        return [
            Write(namespace, checkpoint_id, node_id, key, self.serde.loads_typed((kind, value)))
            for namespace, checkpoint_id, node_id, key, kind, value in rows
        ]

    async def _save[T](self, save: Callable[[], Awaitable[T]]) -> T:
        async def attempt() -> T:
            try:
                return await save()
            except sqlite3.OperationalError:
                async with self.lock:
                    await self.conn.rollback()
                raise

        return await self._database.save(attempt, sqlite3.OperationalError)
