# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The queries for tasks. Each function runs within a transaction."""

import json
import sqlite3
import time
from dataclasses import asdict, dataclass, replace

from a2a.types import (
    Artifact,
    ListTasksRequest,
    ListTasksResponse,
    Message,
    Part,
    Task,
    TaskArtifactUpdateEvent,
    TaskState,
    TaskStatus,
    TaskStatusUpdateEvent,
)
from a2a.utils.constants import DEFAULT_LIST_TASKS_PAGE_SIZE, INTERRUPTED_TASK_STATES, TERMINAL_TASK_STATES
from a2a.utils.errors import InvalidParamsError
from a2a.utils.task import ListTasksCursor, decode_list_tasks_cursor, encode_list_tasks_cursor

from ..errors import TaskEndedError
from ..reports import TOKEN_USAGE_KEY, agent_message, doubt_part

# An artifact with this id belongs to the open question, and is removed with it. A2A has no event for that.
QUESTION_ARTIFACT = "a2a.delegation.dev/question"

WHOLE_HISTORY = -1

ENDED_STATES = ", ".join(map(str, sorted(TERMINAL_TASK_STATES)))  # for SQL

type Update = TaskStatusUpdateEvent | TaskArtifactUpdateEvent


@dataclass(frozen=True)
class Progress:
    """What the agent remembers about a task, besides what A2A shows."""

    message_id: str  # of the latest message from the caller
    runs: int = 0  # of that message
    asked_in: str = ""  # the id of the process whose code has asked the latest question
    failure: str = ""  # the cause, once a run has decided to fail the task
    input_tokens: int = 0
    output_tokens: int = 0
    lacks_tokens: bool = False  # true if the counts are incomplete

    def after_reply(self, message_id: str) -> Progress:
        return replace(self, message_id=message_id, runs=0)


@dataclass(frozen=True)
class Row:
    head: Task  # without history and artifacts
    caller: str
    progress: Progress


def insert(database: sqlite3.Connection, task: Task, caller: str, progress: Progress) -> None:
    head = Task(id=task.id, context_id=task.context_id, status=task.status, metadata=task.metadata or None)

    database.execute("INSERT OR IGNORE INTO conversations (id, caller) VALUES (?, ?)", [task.context_id, caller])
    database.execute("INSERT INTO tasks VALUES (?, ?, ?, 0, 0, 0, '', '')", [task.id, task.context_id, caller])
    _save_head(database, head, progress)

    for message in task.history:
        append_message(database, task.id, message)
    for artifact in task.artifacts:
        _save_artifact(database, task.id, artifact)


def find(database: sqlite3.Connection, task_id: str) -> Row | None:
    row = database.execute("SELECT head, caller, progress FROM tasks WHERE id = ?", [task_id]).fetchone()
    return Row(Task.FromString(row[0]), row[1], Progress(**json.loads(row[2]))) if row else None


def require_unfinished(database: sqlite3.Connection, task_id: str) -> Row:
    row = find(database, task_id)
    if row is None or row.head.status.state in TERMINAL_TASK_STATES:
        raise TaskEndedError("The task has already ended.")
    return row


def complete(database: sqlite3.Connection, task: Task, history_length: int, *, artifacts: bool = True) -> Task:
    """Adds the last messages and the artifacts to a head, and returns it."""
    query = "SELECT message FROM history WHERE task_id = ? ORDER BY rowid DESC LIMIT ?"
    for [message] in reversed(database.execute(query, [task.id, history_length]).fetchall()):
        task.history.add().ParseFromString(message)

    if artifacts:
        for [artifact] in database.execute(
            "SELECT artifact FROM artifacts WHERE task_id = ? ORDER BY rowid", [task.id]
        ):
            task.artifacts.add().ParseFromString(artifact)
    return task


def apply(database: sqlite3.Connection, update: Update, progress: Progress | None = None) -> None:
    """Raises TaskEndedError if the task has ended."""
    row = require_unfinished(database, update.task_id)
    head = row.head

    if isinstance(update, TaskArtifactUpdateEvent):
        _apply_artifact(database, update)
    else:
        _apply_status(database, head, update.status)
        head.metadata.MergeFrom(update.metadata)

    _save_head(database, head, progress or row.progress)


def fail_in_doubt(database: sqlite3.Connection, task_id: str, cause: str) -> None:
    """Fails a task that may have done more than its history shows. An open call keeps its job from being retried."""
    head = require_unfinished(database, task_id).head
    doubt = agent_message(head, [doubt_part("unrecorded-work")])

    apply(database, status_update(head, TaskState.TASK_STATE_WORKING, doubt))
    apply(database, status_update(head, TaskState.TASK_STATE_FAILED, agent_message(head, [Part(text=cause)])))


def append_message(database: sqlite3.Connection, task_id: str, message: Message) -> None:
    database.execute("INSERT INTO history VALUES (?, ?)", [task_id, message.SerializeToString()])


def status_update(task: Task, state: TaskState, message: Message | None = None) -> TaskStatusUpdateEvent:
    status = TaskStatus(state=state, message=message)
    status.timestamp.GetCurrentTime()
    return TaskStatusUpdateEvent(task_id=task.id, context_id=task.context_id, status=status)


def is_settled(status: TaskStatus) -> bool:
    """Returns True if a task has ended, or waits for a reply."""
    return status.state in TERMINAL_TASK_STATES | INTERRUPTED_TASK_STATES


def running(database: sqlite3.Connection) -> list[str]:
    states = [TaskState.TASK_STATE_SUBMITTED, TaskState.TASK_STATE_WORKING]
    return [row[0] for row in database.execute("SELECT id FROM tasks WHERE state IN (?, ?) ORDER BY updated", states)]


def unfinished(database: sqlite3.Connection) -> list[str]:
    """Returns the ids of the tasks that run or ask."""
    return [task_id for [task_id] in database.execute(f"SELECT id FROM tasks WHERE state NOT IN ({ENDED_STATES})")]


def page(database: sqlite3.Connection, caller: str, query: ListTasksRequest, history_length: int) -> ListTasksResponse:
    """Returns a caller's tasks, the latest first."""
    conditions: dict[str, list[object]] = {"caller = ?": [caller]}
    if query.context_id:
        conditions["context_id = ?"] = [query.context_id]
    if query.status:
        conditions["state = ?"] = [query.status]
    if query.HasField("status_timestamp_after"):
        conditions["updated >= ?"] = [query.status_timestamp_after.ToNanoseconds()]
    [total] = _select(database, "count(*)", conditions).fetchone()

    if query.page_token:
        cursor = decode_list_tasks_cursor(query.page_token)
        if cursor is None:
            raise InvalidParamsError("pageToken: it isn't one of this agent's. List the tasks from their first page.")
        conditions["(updated, id) < (?, ?)"] = [cursor.timestamp_ns, cursor.task_id]

    size = query.page_size or DEFAULT_LIST_TASKS_PAGE_SIZE
    rows = _select(database, "head", conditions, f"ORDER BY updated DESC, id DESC LIMIT {size + 1}").fetchall()
    heads = [Task.FromString(head) for [head] in rows[:size]]

    response = ListTasksResponse(total_size=total, page_size=size)
    response.tasks.extend(complete(database, head, history_length, artifacts=query.include_artifacts) for head in heads)
    if len(rows) > size:
        last = ListTasksCursor(heads[-1].status.timestamp.ToNanoseconds(), heads[-1].id)
        response.next_page_token = encode_list_tasks_cursor(last)
    return response


def _select(
    database: sqlite3.Connection, columns: str, conditions: dict[str, list[object]], order: str = ""
) -> sqlite3.Cursor:
    values = [value for values in conditions.values() for value in values]
    return database.execute(f"SELECT {columns} FROM tasks WHERE {' AND '.join(conditions)} {order}", values)


def _apply_status(database: sqlite3.Connection, head: Task, status: TaskStatus) -> None:
    if head.status.HasField("message"):
        append_message(database, head.id, head.status.message)
    if status.state not in INTERRUPTED_TASK_STATES:
        database.execute("DELETE FROM artifacts WHERE task_id = ? AND id = ?", [head.id, QUESTION_ARTIFACT])

    head.status.CopyFrom(status)
    if not status.HasField("timestamp"):
        head.status.timestamp.GetCurrentTime()


def _apply_artifact(database: sqlite3.Connection, update: TaskArtifactUpdateEvent) -> None:
    artifact = update.artifact
    query = "SELECT artifact FROM artifacts WHERE task_id = ? AND id = ?"

    if update.append and (row := database.execute(query, [update.task_id, artifact.artifact_id]).fetchone()):
        artifact = Artifact.FromString(row[0])
        artifact.parts.extend(update.artifact.parts)
        artifact.metadata.MergeFrom(update.artifact.metadata)

    _save_artifact(database, update.task_id, artifact)


def _save_artifact(database: sqlite3.Connection, task_id: str, artifact: Artifact) -> None:
    """An artifact that replaces another becomes the last, where the operator looks for a form."""
    values = [task_id, artifact.artifact_id, artifact.SerializeToString()]
    database.execute("INSERT OR REPLACE INTO artifacts VALUES (?, ?, ?)", values)


def _save_head(database: sqlite3.Connection, head: Task, progress: Progress) -> None:
    total = progress.input_tokens + progress.output_tokens
    if total and not progress.lacks_tokens:
        counts = {"inputTokens": progress.input_tokens, "outputTokens": progress.output_tokens, "totalTokens": total}
        head.metadata[TOKEN_USAGE_KEY] = counts
    elif TOKEN_USAGE_KEY in head.metadata:
        del head.metadata[TOKEN_USAGE_KEY]

    updated = head.status.timestamp.ToNanoseconds()
    database.execute(
        "UPDATE tasks SET state = ?, updated = ?, written = ?, progress = ?, head = ? WHERE id = ?",
        [head.status.state, updated, time.time(), json.dumps(asdict(progress)), head.SerializeToString(), head.id],
    )
