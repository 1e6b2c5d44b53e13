# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Takes over the tasks of an agent that was copied from the examples of formats 1 to 4.

Those recorded no steps, so a task that one of them has left running fails as in doubt. One that asks can go on.
"""

import json
import sqlite3

from a2a.types import Role, Task, TaskState
from a2a.utils.constants import INTERRUPTED_TASK_STATES
from google.protobuf.json_format import ParseDict

from . import messages, tasks

_LEFT_RUNNING = (
    "The task was running when the agent was upgraded, and the earlier code has left no record of its steps. "
    "Check whether its work was done."
)


def set_tasks_aside(database: sqlite3.Connection) -> None:
    """The table of DatabaseTaskStore in a2a-sdk 1.4 has the same name as ours."""
    if _has_table(database, "tasks"):
        database.execute("ALTER TABLE tasks RENAME TO sdk_tasks")


def take_over_tasks(database: sqlite3.Connection) -> None:
    # Format 5 has imported such tasks, and flagged those that an example had begun to handle.
    begun = {task_id for [task_id] in database.execute("SELECT id FROM tasks WHERE progress ->> '$.inherited'")}
    database.execute("UPDATE tasks SET progress = json_remove(progress, '$.inherited')")

    # If the old table stayed, a rollback to the old agent would resume tasks that have ended since.
    if _has_table(database, "sdk_tasks"):
        begun = _import_tasks(database)
        database.execute("DROP TABLE sdk_tasks")

    for task_id in begun.intersection(tasks.running(database)):
        tasks.fail_in_doubt(database, task_id, _LEFT_RUNNING)


def _has_table(database: sqlite3.Connection, name: str) -> bool:
    return database.execute("SELECT 1 FROM sqlite_schema WHERE name = ?", [name]).fetchone() is not None


def _import_tasks(database: sqlite3.Connection) -> set[str]:
    """Returns the ids of the tasks whose latest message the example had begun to handle."""
    members = ("status", "artifacts", "history", "metadata")
    rows = database.execute(f"SELECT id, context_id, owner, {', '.join(members)} FROM sdk_tasks ORDER BY last_updated")

    begun = set()
    for task_id, context_id, caller, *values in rows:
        stored = {member: json.loads(value or "null") for member, value in zip(members, values, strict=True)}
        task = ParseDict(stored, Task(id=task_id, context_id=context_id))
        if _import_task(database, task, caller or "").runs > 0:
            begun.add(task_id)
    return begun


def _import_task(database: sqlite3.Connection, task: Task, caller: str) -> tasks.Progress:
    # The SDK stores a reply, and removes the question, before it changes the state.
    if task.status.state in INTERRUPTED_TASK_STATES and not task.status.HasField("message"):
        task.status.state = TaskState.TASK_STATE_WORKING

    received = [message for message in task.history if message.role == Role.ROLE_USER]
    latest_id = received[-1].message_id if received else ""
    message_id, _, count = str(dict(task.metadata).get("run", "")).rpartition("#")
    runs = int(count) if message_id and message_id == latest_id else 0

    progress = tasks.Progress(latest_id, runs, lacks_tokens=True)
    tasks.insert(database, task, caller, progress)
    for message in received:
        messages.insert_imported(database, caller, message, task.id)
    return progress
