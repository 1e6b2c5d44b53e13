# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The queries for conversations, which are A2A contexts. Their tasks share the framework's state, and go together."""

import sqlite3

from .tasks import ENDED_STATES

# This also finds a conversation whose tasks are gone, because a crash has interrupted its pruning.
_EXPIRED = f"""
SELECT id FROM conversations WHERE NOT pruned AND NOT EXISTS (
    SELECT 1 FROM tasks WHERE context_id = conversations.id AND (state NOT IN ({ENDED_STATES}) OR written >= ?)
)
"""


def caller_of(database: sqlite3.Connection, context_id: str) -> str | None:
    row = database.execute("SELECT caller FROM conversations WHERE id = ?", [context_id]).fetchone()
    return str(row[0]) if row else None


def has_tasks(database: sqlite3.Connection, context_id: str) -> bool:
    return database.execute("SELECT 1 FROM tasks WHERE context_id = ?", [context_id]).fetchone() is not None


def expired(database: sqlite3.Connection, before: float) -> list[str]:
    """Returns the conversations whose tasks had all ended before a time."""
    return [context_id for [context_id] in database.execute(_EXPIRED, [before])]


def delete_tasks_if_expired(database: sqlite3.Connection, context_id: str, before: float) -> bool:
    if database.execute(f"{_EXPIRED} AND id = ?", [before, context_id]).fetchone() is None:
        return False

    database.execute("DELETE FROM tasks WHERE context_id = ?", [context_id])
    return True


def mark_pruned(database: sqlite3.Connection, context_id: str) -> None:
    """Keeps the id, so that no later task takes an empty conversation for the one that its job has asked for."""
    database.execute("UPDATE conversations SET pruned = TRUE WHERE id = ?", [context_id])
