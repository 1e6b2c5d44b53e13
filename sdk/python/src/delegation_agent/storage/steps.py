# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The queries for the record of a task's steps, which shows after a crash what may have run."""

import sqlite3
from dataclasses import dataclass

from . import tasks


@dataclass(frozen=True)
class Entry:
    title: str
    repeatable: bool
    open: bool


def begin(database: sqlite3.Connection, task_id: str, step_id: str, entry: Entry) -> None:
    """Raises TaskEndedError if the task has ended."""
    tasks.require_unfinished(database, task_id)

    row = [task_id, step_id, entry.title, entry.repeatable, entry.open]
    database.execute("INSERT OR REPLACE INTO steps VALUES (?, ?, ?, ?, ?)", row)


def end(database: sqlite3.Connection, task_id: str, step_id: str) -> None:
    database.execute("UPDATE steps SET open = FALSE WHERE task_id = ? AND id = ?", [task_id, step_id])


def discard(database: sqlite3.Connection, task_id: str, step_id: str) -> None:
    database.execute("DELETE FROM steps WHERE task_id = ? AND id = ?", [task_id, step_id])


def clear(database: sqlite3.Connection, task_id: str) -> None:
    database.execute("DELETE FROM steps WHERE task_id = ?", [task_id])


def entries(database: sqlite3.Connection, task_id: str) -> dict[str, Entry]:
    rows = database.execute("SELECT id, title, repeatable, open FROM steps WHERE task_id = ?", [task_id])
    return {step_id: Entry(title, bool(repeatable), bool(is_open)) for step_id, title, repeatable, is_open in rows}
