# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Accepts each message once. Its row and its task are written in one transaction, so none is ever in doubt."""

import hashlib
import json
import sqlite3
import uuid

from a2a.types import Message, SendMessageRequest, Task, TaskState, TaskStatusUpdateEvent
from a2a.utils.constants import INTERRUPTED_TASK_STATES
from a2a.utils.errors import InvalidParamsError, TaskNotFoundError, UnsupportedOperationError
from google.protobuf.json_format import MessageToDict
from google.protobuf.struct_pb2 import Struct

from . import conversations, steps, tasks


class MismatchError(Exception):
    """The messageId belongs to another message."""


def find_copy(database: sqlite3.Connection, caller: str, message: Message) -> str | None:
    """Returns the id of the task that has accepted a copy of the message."""
    query = "SELECT content, address, task_id FROM messages WHERE caller = ? AND id = ?"
    row = database.execute(query, [caller, message.message_id]).fetchone()
    if row is None:
        return None

    content, address, task_id = row
    if content != content_digest(message) or address not in (None, address_digest(message)):
        raise MismatchError
    return str(task_id)


def accept(database: sqlite3.Connection, caller: str, request: SendMessageRequest) -> TaskStatusUpdateEvent:
    """Starts or continues a task, and returns its new status. Raises an A2AError to refuse the message."""
    message = request.message
    update = _continue_task(database, caller, message) if message.task_id else _start_task(database, caller, message)

    stored = Message(task_id=update.task_id, context_id=update.context_id)
    stored.MergeFrom(message)
    tasks.append_message(database, update.task_id, stored)

    row = [caller, message.message_id, content_digest(message), address_digest(message), update.task_id]
    database.execute("INSERT INTO messages VALUES (?, ?, ?, ?, ?, ?)", [*row, request.metadata.SerializeToString()])
    return update


def insert_imported(database: sqlite3.Connection, caller: str, message: Message, task_id: str) -> None:
    """The SDK has overwritten the message's taskId and contextId, so those of a copy can't be compared."""
    row = [caller, message.message_id, content_digest(message), task_id]
    database.execute("INSERT OR IGNORE INTO messages VALUES (?, ?, ?, NULL, ?, x'')", row)


def request_metadata(database: sqlite3.Connection, caller: str, message_id: str) -> Struct:
    query = "SELECT request_metadata FROM messages WHERE caller = ? AND id = ?"
    [metadata] = database.execute(query, [caller, message_id]).fetchone()
    return Struct.FromString(metadata)


def content_digest(message: Message) -> str:
    parts = [MessageToDict(part) for part in message.parts]
    for part in parts:
        if not part.get("metadata"):
            part.pop("metadata", None)

    return _digest([parts, list(message.reference_task_ids)])


def address_digest(message: Message) -> str:
    return _digest([message.task_id, message.context_id])


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def _start_task(database: sqlite3.Connection, caller: str, message: Message) -> TaskStatusUpdateEvent:
    owner = conversations.caller_of(database, message.context_id)
    if owner not in (None, caller):
        raise InvalidParamsError("contextId: it belongs to another caller. Use a new one.")

    # Without the conversation, the model would take a revision for a new request.
    for task_id in message.reference_task_ids:
        earlier = tasks.find(database, task_id)
        if earlier is None or earlier.caller != caller:
            raise InvalidParamsError("The agent no longer has the task that the message refers to. Create a new job.")
    if owner is not None and not conversations.has_tasks(database, message.context_id):
        raise InvalidParamsError("The conversation has expired. Use another contextId.")

    task = Task(id=str(uuid.uuid4()), context_id=message.context_id or str(uuid.uuid4()))
    update = tasks.status_update(task, TaskState.TASK_STATE_SUBMITTED)
    task.status.CopyFrom(update.status)

    tasks.insert(database, task, caller, tasks.Progress(message.message_id))
    return update


def _continue_task(database: sqlite3.Connection, caller: str, reply: Message) -> TaskStatusUpdateEvent:
    row = tasks.find(database, reply.task_id)
    if row is None or row.caller != caller:
        raise TaskNotFoundError
    if reply.context_id not in ("", row.head.context_id):
        raise InvalidParamsError("contextId: it isn't that of the task. Leave it out.")
    if row.head.status.state not in INTERRUPTED_TASK_STATES:
        raise UnsupportedOperationError("The task doesn't wait for a reply.")

    update = tasks.status_update(row.head, TaskState.TASK_STATE_WORKING)
    tasks.apply(database, update, row.progress.after_reply(reply.message_id))
    steps.clear(database, reply.task_id)
    return update
