# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The queries for conversations, which are A2A contexts. Their tasks share the framework's state, and go together."""

import sqlite3

from a2a.utils.constants import TERMINAL_TASK_STATES

_ENDED = ", ".join(map(str, sorted(TERMINAL_TASK_STATES)))

# This also finds a conversation whose tasks are gone, because a crash has interrupted its pruning.
_EXPIRED = f"""
SELECT id FROM conversations WHERE NOT EXISTS (
    SELECT 1 FROM tasks WHERE context_id = conversations.id AND (state NOT IN ({_ENDED}) OR written >= ?)
)
"""


def caller_of(database: sqlite3.Connection, context_id: str) -> str | None:
    row = database.execute("SELECT caller FROM conversations WHERE id = ?", [context_id]).fetchone()
    return str(row[0]) if row else None


def expired(database: sqlite3.Connection, before: float) -> list[str]:
    """Returns the conversations whose tasks had all ended before a time."""
    return [context_id for [context_id] in database.execute(_EXPIRED, [before])]


def delete_tasks_if_expired(database: sqlite3.Connection, context_id: str, before: float) -> bool:
    if database.execute(f"{_EXPIRED} AND id = ?", [before, context_id]).fetchone() is None:
        return False

    database.execute("DELETE FROM tasks WHERE context_id = ?", [context_id])
    return True


def delete(database: sqlite3.Connection, context_id: str) -> None:
    database.execute("DELETE FROM conversations WHERE id = ?", [context_id])
