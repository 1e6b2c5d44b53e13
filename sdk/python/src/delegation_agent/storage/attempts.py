# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The queries for what a task has already tried. Unlike the record of its steps, that outlasts a reply."""

import sqlite3
from dataclasses import dataclass


@dataclass(frozen=True)
class FailedCall:
    id: str  # of the step from which its idempotency key is derived
    request: str  # the digest of its tool and arguments
    repeatable: bool
    heir: str = ""  # the id of the call that has taken over its key, and hasn't failed in turn


def save_failed_call(database: sqlite3.Connection, task_id: str, call: FailedCall) -> None:
    row = [task_id, call.id, call.request, call.repeatable, call.heir]
    database.execute("INSERT OR REPLACE INTO failed_calls VALUES (?, ?, ?, ?, ?)", row)


def failed_calls(database: sqlite3.Connection, task_id: str) -> dict[str, FailedCall]:
    rows = database.execute("SELECT id, request, repeatable, heir FROM failed_calls WHERE task_id = ?", [task_id])
    return {
        call_id: FailedCall(call_id, request, bool(repeatable), heir) for call_id, request, repeatable, heir in rows
    }


def save_inner_work(database: sqlite3.Connection, task_id: str, step_id: str, title: str) -> None:
    database.execute("INSERT OR IGNORE INTO inner_work VALUES (?, ?, ?)", [task_id, step_id, title])


def inner_work(database: sqlite3.Connection, task_id: str) -> dict[str, str]:
    """Returns the title of the first work inside each step, by that step's id."""
    return dict(database.execute("SELECT step_id, title FROM inner_work WHERE task_id = ?", [task_id]))
