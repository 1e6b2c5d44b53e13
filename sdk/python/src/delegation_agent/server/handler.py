# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Answers the methods of A2A.

The SDK's own handler acknowledges a message, and lets an executor go on, before it has stored anything.
"""

import asyncio
import sqlite3
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial
from typing import Any, NoReturn
from weakref import WeakValueDictionary

from a2a.server.agent_execution import RequestContext
from a2a.server.context import ServerCallContext
from a2a.server.events import Event
from a2a.server.request_handlers import RequestHandler
from a2a.types import (
    CancelTaskRequest,
    GetTaskRequest,
    ListTasksRequest,
    ListTasksResponse,
    Role,
    SendMessageRequest,
    SubscribeToTaskRequest,
    Task,
    TaskArtifactUpdateEvent,
    TaskStatus,
)
from a2a.utils.constants import TERMINAL_TASK_STATES
from a2a.utils.errors import (
    InvalidParamsError,
    PushNotificationNotSupportedError,
    TaskNotCancelableError,
    TaskNotFoundError,
    UnsupportedOperationError,
)
from a2a.utils.proto_utils import validate_proto_required_fields
from a2a.utils.task import HistoryLengthConfig, validate_history_length, validate_page_size

from ..errors import TaskEndedError
from ..storage import messages, tasks
from ..storage.database import Database
from ..storage.feed import Feed
from ..storage.gate import wait
from . import refusals
from .supervisor import Supervisor

# A running task's history can be large, and its client has read or will read it. So a stream begins with this much of
# it, and so does the response to a reply, unless that asks for more.
LATEST_MESSAGE = 1


class Handler(RequestHandler):
    def __init__(self, database: Database, feed: Feed, supervisor: Supervisor) -> None:
        self._database = database
        self._feed = feed
        self._supervisor = supervisor

        # A copy waits while its message is being written, because neither a refusal nor a task would be certain.
        self._admissions: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()

    async def on_message_send(self, params: SendMessageRequest, context: ServerCallContext) -> Task:
        history_length = _history_length(params.configuration)
        task_id = await asyncio.shield(self._accept(params, context))

        if not params.configuration.return_immediately:
            async for _event in self._follow(task_id, context, 0, until=tasks.is_settled):
                pass
        elif params.message.task_id and not params.configuration.HasField("history_length"):
            task = await self._task(task_id, context, LATEST_MESSAGE)
            if not tasks.is_settled(task.status):
                return task
        return await self._task(task_id, context, history_length)

    async def on_message_send_stream(
        self, params: SendMessageRequest, context: ServerCallContext
    ) -> AsyncGenerator[Event]:
        history_length = _history_length(params.configuration)
        task_id = await asyncio.shield(self._accept(params, context))

        async with aclosing(self._follow(task_id, context, history_length, until=tasks.is_settled)) as events:
            async for event in events:
                yield event

    async def on_get_task(self, params: GetTaskRequest, context: ServerCallContext) -> Task:
        return await self._task(params.id, context, _history_length(params))

    async def on_list_tasks(self, params: ListTasksRequest, context: ServerCallContext) -> ListTasksResponse:
        if params.HasField("page_size"):
            validate_page_size(params.page_size)

        query = partial(tasks.page, caller=_caller(context), query=params, history_length=_history_length(params))
        return await self._database.read(query)

    async def on_cancel_task(self, params: CancelTaskRequest, context: ServerCallContext) -> Task:
        task = await self._task(params.id, context, tasks.WHOLE_HISTORY)
        try:
            await self._supervisor.cancel(task, RequestContext(context, params, task.id, task.context_id, task))
        except TaskEndedError:
            raise TaskNotCancelableError from None

        return await self._task(params.id, context, tasks.WHOLE_HISTORY)

    async def on_subscribe_to_task(
        self, params: SubscribeToTaskRequest, context: ServerCallContext
    ) -> AsyncGenerator[Event]:
        task = await self._task(params.id, context, 0)
        if _has_ended(task.status):
            raise UnsupportedOperationError("The task has ended.")

        async with aclosing(self._follow(task.id, context, LATEST_MESSAGE, until=_has_ended)) as events:
            async for event in events:
                yield event

    async def on_get_extended_agent_card(self, params: Any, context: ServerCallContext) -> NoReturn:
        raise UnsupportedOperationError("The agent has no extended card.")

    async def _refuse_push_notifications(self, params: Any, context: ServerCallContext) -> NoReturn:
        raise PushNotificationNotSupportedError

    on_create_task_push_notification_config = _refuse_push_notifications
    on_get_task_push_notification_config = _refuse_push_notifications
    on_list_task_push_notification_configs = _refuse_push_notifications
    on_delete_task_push_notification_config = _refuse_push_notifications

    async def _accept(self, request: SendMessageRequest, context: ServerCallContext) -> str:
        """Returns the id of the task that has the message. Only the first copy starts a run."""
        validate_proto_required_fields(request)
        message = request.message
        if message.role != Role.ROLE_USER:  # the agent's own messages are evidence of its work
            raise InvalidParamsError("role: the agent accepts only a user's messages. Set it to ROLE_USER.")

        async with self._admissions.setdefault((_caller(context), message.message_id), asyncio.Lock()):
            try:
                task_id = await self._database.read(
                    partial(messages.find_copy, caller=_caller(context), message=message)
                )
            except messages.MismatchError:
                raise refusals.mismatch(message.message_id) from None
            if task_id:
                return task_id

            # This refusal has to follow the search, because it would be false for a copy of an accepted message.
            if not self._database.gate.is_open:
                raise refusals.not_accepting(message.message_id)

            update = await wait(self._feed.write(partial(messages.accept, caller=_caller(context), request=request)))

        self._supervisor.start(update.task_id, context)
        return update.task_id

    async def _task(self, task_id: str, context: ServerCallContext, history_length: int) -> Task:
        def load(database: sqlite3.Connection) -> Task:
            row = tasks.find(database, task_id)
            if row is None or row.caller != _caller(context):
                raise TaskNotFoundError
            return tasks.complete(database, row.head, history_length)

        return await self._database.read(load)

    async def _follow(
        self, task_id: str, context: ServerCallContext, history_length: int, *, until: Callable[[TaskStatus], bool]
    ) -> AsyncGenerator[Event]:
        # A follower joins in the order of writes, and so would wait behind one that fails.
        if not self._database.gate.is_open:
            task = await self._task(task_id, context, history_length)
            if until(task.status):
                yield task
                return

        async with aclosing(self._feed.follow(task_id, history_length)) as events:
            async for event in events:
                yield event
                if not isinstance(event, TaskArtifactUpdateEvent) and until(event.status):
                    return


def _caller(context: ServerCallContext) -> str:
    return context.user.user_name


def _history_length(request: HistoryLengthConfig) -> int:
    validate_history_length(request)
    return request.history_length if request.HasField("history_length") else tasks.WHOLE_HISTORY


def _has_ended(status: TaskStatus) -> bool:
    return status.state in TERMINAL_TASK_STATES
