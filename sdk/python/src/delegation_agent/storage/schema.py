# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Creates the tables, and brings those of earlier releases up to date."""

import secrets
import sqlite3

from . import examples, tasks

VERSION = 2

_VERSION_1 = """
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

_VERSION_2 = """
-- opened_as is the id at the last start. It differs once the user has given a restored backup a new one.
ALTER TABLE store ADD COLUMN opened_as TEXT;
UPDATE store SET opened_as = id;

ALTER TABLE conversations ADD COLUMN pruned INTEGER NOT NULL DEFAULT FALSE;
CREATE INDEX unpruned_conversations ON conversations (id) WHERE NOT pruned;

CREATE TABLE failed_calls (
    task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, id TEXT NOT NULL, request TEXT NOT NULL,
    repeatable INTEGER NOT NULL, heir TEXT NOT NULL,
    PRIMARY KEY (task_id, id)
);

-- The first work that has begun inside a step which a model or a retry could begin again.
CREATE TABLE inner_work (
    task_id TEXT NOT NULL REFERENCES tasks ON DELETE CASCADE, step_id TEXT NOT NULL, title TEXT NOT NULL,
    PRIMARY KEY (task_id, step_id)
);
"""

_RESTORED = (
    "The agent's data was restored from a backup, and the task may have continued after that was taken. "
    "Check whether its work was done."
)


def prepare(database: sqlite3.Connection) -> str:
    """Brings a database to this version, and returns the random id of its store."""
    [version] = database.execute("PRAGMA user_version").fetchone()
    if version > VERSION:
        raise RuntimeError("A later release of delegation-agent has written the agent's data. Install that release.")
    if version < VERSION:
        _migrate(database, version)

    store_id, opened_as = database.execute("SELECT id, opened_as FROM store").fetchone()
    if store_id != opened_as:
        for task_id in tasks.unfinished(database):
            tasks.fail_in_doubt(database, task_id, _RESTORED)
        database.execute("UPDATE store SET opened_as = id")

    return str(store_id)


def _migrate(database: sqlite3.Connection, version: int) -> None:
    """Version 0 is an empty file, or that of an agent which was copied from an earlier release's examples."""
    if version == 0:
        examples.set_tasks_aside(database)
        database.executescript(_VERSION_1)
        database.execute("INSERT INTO store VALUES (?)", [secrets.token_hex(16)])

    database.executescript(_VERSION_2)
    examples.take_over_tasks(database)
    database.execute(f"PRAGMA user_version = {VERSION}")
