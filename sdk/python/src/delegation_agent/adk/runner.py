# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Continues a run from its session when a message is handled again.

On its own, ADK 2.17 treats a repeated request as a new turn, and completes the task on a repeated approval.
"""

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from google.adk import Event, Runner
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.sessions import Session
from google.genai.types import Content

from ..errors import describe_error
from ..reports import task_messages
from ..run import Run
from .attempt import Attempt, current_attempt
from .changes import require_question, require_reached_steps
from .conversion import TAG
from .ending import ending
from .replaced import without_replaced_answers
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
            attempt.run.fail_later(describe_error(error))
            yield Event(author=self.agent.name, error_code=type(error).__name__, error_message=attempt.run.failure)

    async def _start_or_continue(self, attempt: Attempt, request: dict[str, Any]) -> AsyncGenerator[Event]:
        run = attempt.run
        session, stored = await self._load(request)
        if question := await self.session_service.store_missing_question(session, stored):
            stored.append(question)

        if run.follows_restart:
            self._require_same_code(run, session, stored, request["new_message"])

        # The first event is the message. The others may have a result or a question that didn't reach the task.
        async for event in without_replaced_answers(attempt, _unreported(run, stored[1:])):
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

        run.repeats_question = is_waiting

        # When a SequentialAgent of ADK 2.17 resumes, it skips a step that still waits for a reply.
        if not is_waiting:
            async with aclosing(without_replaced_answers(attempt, super().run_async(**request))) as events:
                async for event in events:
                    yield event

        session, stored = await self._load(request)
        if last := ending(attempt, _invocation(session, stored), stored):
            yield last

    def _require_same_code(self, run: Run, session: Session, stored: list[Event], message: Content) -> None:
        answered = {part.function_response.id for part in message.parts or [] if part.function_response}
        questions = [event for event in session.events if answered.intersection(event.long_running_tool_ids or ())]

        # A reply in words continues the session's last invocation.
        known = stored or questions[-1:] or (session.events[-1:] if run.is_reply else [])
        if not known:
            return

        invocation = _invocation(session, known)
        require_reached_steps(run, self.agent, invocation)

        is_applied = len(stored) > 1
        if questions and not is_applied:
            require_question(run, self.agent, questions[-1], invocation)

    async def _load(self, request: dict[str, Any]) -> tuple[Session, list[Event]]:
        """Returns the session, and the events that the request's message has caused."""
        session = await self.session_service.get_session(
            app_name=self.app_name, user_id=request["user_id"], session_id=request["session_id"]
        )
        assert session is not None  # ADK's executor has created it

        tag = request["run_config"].custom_metadata[TAG]
        return session, [event for event in session.events if (event.custom_metadata or {}).get(TAG) == tag]


async def _unreported(run: Run, events: list[Event]) -> AsyncGenerator[Event]:
    """Leaves out the events that the task has. One with a question or a file may have reached it only in part."""
    reported = {message.message_id for message in task_messages(run.task)}

    for event in events:
        if event.id not in reported or event.long_running_tool_ids or event.actions.artifact_delta:
            yield event


def _note_unfinished_calls(attempt: Attempt, invocation: list[Event]) -> None:
    """Fails the run if one of them has begun and has no mark. Its model might otherwise make a new call."""
    attempt.unfinished = {call_step_id(invocation, call): call.name or "" for call in open_calls(invocation)}

    begun = filter(None, map(attempt.run.earlier_steps.get, attempt.unfinished))
    if unsafe := [step.title for step in begun if not step.repeatable]:
        attempt.run.fail_as_interrupted(unsafe)


@describe_error.register
def _describe_limit(_error: LlmCallsLimitExceededError) -> str:
    """A sequential or parallel agent of ADK 2.17 raises at the limit of model calls without an event about it."""
    return AT_CALL_LIMIT


def _invocation(session: Session, stored: list[Event]) -> list[Event]:
    """Adds the events before a reply to those that it has caused."""
    return [event for event in session.events if event.invocation_id == stored[0].invocation_id]


def _without_error_text(event: Event) -> Event:
    """Keeps an exception's text, which can quote a secret, out of the task's history."""
    return event.model_copy(update={"error_message": event.error_code}) if event.error_message else event
