# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Continues a run from its session when a message is handled again.

On its own, ADK 2.17 treats a repeated request as a new turn, and completes the task on a repeated approval.
"""

import logging
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing
from typing import Any

from google.adk import Event, Runner
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.sessions import Session

from ..errors import describe_error, interruption
from ..reports import task_messages
from ..run import Run
from .attempt import Attempt, current_attempt
from .conversion import TAG
from .ending import ending
from .session import call_step_id, open_calls, open_questions
from .storage import SessionStore
from .watcher import AT_CALL_LIMIT

logger = logging.getLogger(__name__)


class ResumingRunner(Runner):
    session_service: SessionStore

    async def run_async(self, **request: Any) -> AsyncGenerator[Event]:
        attempt = current_attempt.get()
        try:
            async with aclosing(self._start_or_continue(attempt, request)) as events:
                async for event in events:
                    yield _without_error_text(event)
                    attempt.run.check()
        except Exception as error:
            if attempt.run.has_ended:
                return

            # ADK's executor would report only an id to search for in the log.
            logger.exception("Task %s failed", attempt.run.task.id)
            attempt.run.fail_later(_describe(error))
            yield Event(author=self.agent.name, error_code=type(error).__name__, error_message=attempt.run.failure)

    async def _start_or_continue(self, attempt: Attempt, request: dict[str, Any]) -> AsyncGenerator[Event]:
        run = attempt.run
        session, stored = await self._load(request)
        if question := await self.session_service.store_missing_question(session, stored):
            stored.append(question)

        # The first event is the message. The others may have a result or a question that didn't reach the task.
        for event in _unreported(run, stored[1:]):
            yield event

        if stored:
            invocation = _invocation(session, stored)
            _note_unfinished_calls(attempt, invocation)
            has_open_work = attempt.unfinished or any(step.open for step in run.earlier_steps.values())
            is_waiting = bool(open_questions(invocation)) and not has_open_work
            request.update(invocation_id=stored[0].invocation_id, new_message=None)
        else:
            tag = request["run_config"].custom_metadata
            is_waiting = await self.session_service.hold_reply(session, request["new_message"], tag)

        # When a SequentialAgent of ADK 2.17 resumes, it skips a step that still waits for a reply.
        if not is_waiting:
            async with aclosing(super().run_async(**request)) as events:
                async for event in events:
                    yield event

        session, stored = await self._load(request)
        if last := ending(attempt, _invocation(session, stored), stored):
            yield last

    async def _load(self, request: dict[str, Any]) -> tuple[Session, list[Event]]:
        """Returns the session, and the events that the request's message has caused."""
        session = await self.session_service.get_session(
            app_name=self.app_name, user_id=request["user_id"], session_id=request["session_id"]
        )
        assert session is not None  # ADK's executor has created it

        tag = request["run_config"].custom_metadata[TAG]
        return session, [event for event in session.events if (event.custom_metadata or {}).get(TAG) == tag]


def _unreported(run: Run, events: list[Event]) -> Iterator[Event]:
    """Leaves out the events that the task has. One with a question or a file may have reached it only in part."""
    messages = task_messages(run.task)
    message_ids = {message.message_id for message in messages}

    # An earlier adapter has given its messages random ids. Its calls would count twice.
    parts = [part for message in messages for part in message.parts] if run.is_inherited else []
    call_ids = {dict(part.data.struct_value).get("id") for part in parts}

    for event in events:
        calls = event.get_function_calls()
        is_reported = event.id in message_ids or (calls and all(call.id in call_ids for call in calls))
        if not is_reported or event.long_running_tool_ids or event.actions.artifact_delta:
            yield event


def _note_unfinished_calls(attempt: Attempt, invocation: list[Event]) -> None:
    """Fails the run if one of them has begun and has no mark. Its model might otherwise make a new call."""
    attempt.unfinished = {call_step_id(invocation, call): call.name or "" for call in open_calls(invocation)}

    begun = filter(None, map(attempt.run.earlier_steps.get, attempt.unfinished))
    if unsafe := [step.title for step in begun if not step.repeatable]:
        attempt.run.fail(interruption(unsafe))


def _describe(error: Exception) -> str:
    """A sequential or parallel agent of ADK 2.17 raises at the limit of model calls without an event about it."""
    return AT_CALL_LIMIT if isinstance(error, LlmCallsLimitExceededError) else describe_error(error)


def _invocation(session: Session, stored: list[Event]) -> list[Event]:
    """Adds the events before a reply to those that it has caused."""
    return [event for event in session.events if event.invocation_id == stored[0].invocation_id]


def _without_error_text(event: Event) -> Event:
    """Keeps an exception's text, which can quote a secret, out of the task's history."""
    return event.model_copy(update={"error_message": event.error_code}) if event.error_message else event
