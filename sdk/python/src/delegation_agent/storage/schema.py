# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Creates the tables, and migrates the database of an agent that was copied from an earlier release's examples."""

import json
import secrets
import sqlite3

from a2a.types import Role, Task, TaskState
from a2a.utils.constants import INTERRUPTED_TASK_STATES
from google.protobuf.json_format import ParseDict

from . import messages, tasks
from .tasks import Progress

VERSION = 1

_TABLES = """
CREATE TABLE store (id TEXT NOT NULL);

CREATE TABLE conversations (id TEXT PRIMARY KEY, caller TEXT NOT NULL);

-- head is the task without its history and artifacts, so that an update doesn't rewrite those.
-- updated is the time of its status in nanoseconds, and written that of our last write in seconds.
CREATE TABLE tasks (
    id TEXT PRIMARY KEY, context_id TEXT NOT NULL, caller TEXT NOT NULL, state INTEGER NOT NULL,
    updated INTEGER NOT NULL, written REAL NOT NULL, progress TEXT NOT NULL, head BLOB NOT NULL
);
CREATE INDEX tasks_by_context ON tasks (context_id);
CREATE INDEX tasks_by_time ON tasks (caller, updated, id);

CREATE TABLE history (task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, message BLOB NOT NULL);
CREATE INDEX history_by_task ON history (task_id);

CREATE TABLE artifacts (
    task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, id TEXT NOT NULL, artifact BLOB NOT NULL,
    UNIQUE (task_id, id)
);

-- The messages that were accepted. address is NULL if it isn't known.
CREATE TABLE messages (
    caller TEXT NOT NULL, id TEXT NOT NULL, content TEXT NOT NULL, address TEXT,
    task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, request_metadata BLOB NOT NULL,
    PRIMARY KEY (caller, id)
);
CREATE INDEX messages_by_task ON messages (task_id);

-- The steps that have begun since a task's latest message.
CREATE TABLE steps (
    task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, id TEXT NOT NULL, title TEXT NOT NULL,
    repeatable INTEGER NOT NULL, open INTEGER NOT NULL,
    PRIMARY KEY (task_id, id)
);
"""


def prepare(database: sqlite3.Connection) -> str:
    """Brings a database to this version, and returns the random id of its store."""
    [version] = database.execute("PRAGMA user_version").fetchone()
    if version > VERSION:
        raise RuntimeError("A later release of delegation-agent has written the agent's data. Install that release.")
    if version == 0:
        _create(database)

    [store_id] = database.execute("SELECT id FROM store").fetchone()
    return str(store_id)


def _create(database: sqlite3.Connection) -> None:
    has_sdk_tasks = database.execute("SELECT 1 FROM sqlite_schema WHERE name = 'tasks'").fetchone()
    if has_sdk_tasks:
        database.execute("ALTER TABLE tasks RENAME TO sdk_tasks")

    database.executescript(_TABLES)
    database.execute("INSERT INTO store VALUES (?)", [secrets.token_hex(16)])
    database.execute(f"PRAGMA user_version = {VERSION}")

    # If the old table stayed, a rollback to the old agent would resume tasks that have ended since.
    if has_sdk_tasks:
        _import_sdk_tasks(database)
        database.execute("DROP TABLE sdk_tasks")


def _import_sdk_tasks(database: sqlite3.Connection) -> None:
    """Reads the table of DatabaseTaskStore in a2a-sdk 1.4."""
    members = ("status", "artifacts", "history", "metadata")
    rows = database.execute(f"SELECT id, context_id, owner, {', '.join(members)} FROM sdk_tasks ORDER BY last_updated")

    for task_id, context_id, caller, *values in rows:
        stored = {member: json.loads(value or "null") for member, value in zip(members, values, strict=True)}
        _import_task(database, ParseDict(stored, Task(id=task_id, context_id=context_id)), caller or "")


def _import_task(database: sqlite3.Connection, task: Task, caller: str) -> None:
    # The SDK stores a reply, and removes the question, before it changes the state.
    if task.status.state in INTERRUPTED_TASK_STATES and not task.status.HasField("message"):
        task.status.state = TaskState.TASK_STATE_WORKING

    received = [message for message in task.history if message.role == Role.ROLE_USER]
    latest_id = received[-1].message_id if received else ""
    message_id, _, count = str(dict(task.metadata).get("run", "")).rpartition("#")
    runs = int(count) if message_id and message_id == latest_id else 0

    tasks.insert(database, task, caller, Progress(latest_id, runs, inherited=runs > 0, lacks_tokens=True))
    for message in received:
        messages.insert_imported(database, caller, message, task.id)
