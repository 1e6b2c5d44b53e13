# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Makes ADK continue its work when resume.py repeats a message. Copy this file into your project.

On its own, ADK 2.17 treats a repeated request as a new turn, and completes the task on a repeated approval.
It also accepts an approval as the first message of another task, which this adapter rejects.
"""

import logging
from collections.abc import AsyncIterator
from contextlib import aclosing

from a2a.server.agent_execution import RequestContext
from a2a.server.events import EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import Part, Task
from google.adk import Event, Runner
from google.adk.a2a.converters.part_converter import A2APartToGenAIPartConverter
from google.adk.a2a.converters.request_converter import AgentRunRequest, convert_a2a_request_to_agent_run_request
from google.adk.a2a.executor.a2a_agent_executor import A2aAgentExecutor
from google.adk.a2a.executor.config import A2aAgentExecutorConfig
from google.adk.a2a.executor.interceptors.include_artifacts_in_a2a_event import (
    include_artifacts_in_a2a_event_interceptor,
)
from google.adk.agents import InvocationContext
from google.adk.apps import App
from google.adk.artifacts import BaseArtifactService
from google.adk.flows.llm_flows.functions import generate_request_confirmation_event
from google.adk.sessions import DatabaseSessionService, Session
from google.adk.tools.tool_confirmation import ToolConfirmation
from google.genai.types import FinishReason, ModelContent

from resume import describe_error

TAG = "a2a_message"
CONFIRMATION = "adk_request_confirmation"  # the function with which ADK asks for an approval

logger = logging.getLogger(__name__)


class ResumableSessionService(DatabaseSessionService):
    """Presents an open tool call as its session's last event, because only then does ADK 2.17 resume it.

    Otherwise the task would complete without the work after a callback has changed the state.
    """

    async def get_session(self, **query) -> Session | None:
        session = await super().get_session(**query)
        if session:
            _move_open_call_to_end(session.events)
        return session

    async def append_event(self, session: Session, event: Event) -> Event:
        stored = await super().append_event(session, event)
        _move_open_call_to_end(session.events)
        return stored


def _move_open_call_to_end(events: list[Event]) -> None:
    last_turn = next((event for event in reversed(events) if event.content), None)
    if last_turn and last_turn.get_function_calls():
        events.remove(last_turn)
        events.append(last_turn)


class AppExecutor(A2aAgentExecutor):
    """Serves a resumable app with a single agent. Each file that a tool saves becomes an artifact of the task.

    `files` is needed only for such tools. It must survive a restart, because a resumed task sends its files again.
    """

    def __init__(self, app: App, sessions: ResumableSessionService, files: BaseArtifactService | None = None) -> None:
        runner = _ResumingRunner(app=app, session_service=sessions, artifact_service=files)
        config = A2aAgentExecutorConfig(
            request_converter=_tagged_request,
            execute_interceptors=[include_artifacts_in_a2a_event_interceptor],
        )
        # Without use_legacy, a caller could select ADK's other executor, which adds artifacts before the work is done.
        super().__init__(runner=runner, config=config, use_legacy=True)

    async def execute(self, context: RequestContext, event_queue: EventQueue) -> None:
        updater = TaskUpdater(event_queue, context.task_id, context.context_id)

        if _starts_task_with_tool_part(context):
            cause = "A new task can't start with a tool's call or response. Reply to the task that asked."
            await updater.reject(updater.new_agent_message([Part(text=cause)]))
        elif _has_result(context.current_task):  # ADK would add it a second time
            await updater.complete()
        else:
            await super().execute(context, event_queue)


def _starts_task_with_tool_part(context: RequestContext) -> bool:
    """ADK 2.17 acts on a confirmation in any task of the context, so whoever may start a task could approve."""
    is_first = context.message.message_id == context.current_task.history[0].message_id
    return is_first and any("adk_type" in part.metadata for part in context.message.parts)


def _has_result(task: Task) -> bool:
    """ADK 2.17 names the artifact of each saved file, but not that of the result."""
    return any(not artifact.name for artifact in task.artifacts)


def _tagged_request(context: RequestContext, part_converter: A2APartToGenAIPartConverter) -> AgentRunRequest:
    """Tags the run with its message. ADK copies the tag to each event that the message causes."""
    request = convert_a2a_request_to_agent_run_request(context, part_converter)
    request.run_config.custom_metadata[TAG] = f"{context.task_id}/{context.message.message_id}"
    return request


class _ResumingRunner(Runner):
    async def run_async(self, **request) -> AsyncIterator[Event]:
        try:
            async with aclosing(self._start_or_continue(**request)) as events:
                async for event in events:
                    if event.finish_reason == FinishReason.MAX_TOKENS:  # ADK 2.17 would take half an answer as a result
                        yield self._failure("MAX_TOKENS", "The model stopped at its token limit.")
                        return
                    yield _without_error_text(event)
        except Exception as error:
            # ADK's executor would report only an id to search for in the log.
            logger.exception("The run in session %s failed", request["session_id"])
            yield self._failure(type(error).__name__, describe_error(error))

    def _failure(self, code: str, cause: str) -> Event:
        return Event(author=self.agent.name, error_code=code, error_message=cause)

    def _interrupted_run(self, call: dict) -> Event:
        """Reports a run that is in doubt. It has no id, because the result of the next run must not close it."""
        return Event(author=self.agent.name, content=ModelContent([{"function_call": {"name": call["name"]}}]))

    async def _start_or_continue(self, *, user_id: str, session_id: str, **request) -> AsyncIterator[Event]:
        session = await self.session_service.get_session(app_name=self.app_name, user_id=user_id, session_id=session_id)
        tag = request["run_config"].custom_metadata[TAG]
        stored = [event for event in session.events if (event.custom_metadata or {}).get(TAG) == tag]

        if _lacks_question(stored):
            stored.append(await self._store_question(session, stored[-1]))

        if stored:
            # The first event is the message. The others may have a result or a question that didn't reach the task.
            for event in stored[1:]:
                yield event
            for call in _open_approved_calls(session, stored):
                yield self._interrupted_run(call)
            request.update(invocation_id=stored[0].invocation_id, new_message=None)

        async with aclosing(super().run_async(user_id=user_id, session_id=session_id, **request)) as events:
            async for event in events:
                yield event

    async def _store_question(self, session: Session, results: Event) -> Event:
        calls = next(event for event in reversed(session.events) if event.get_function_calls())
        invocation = InvocationContext(
            session_service=self.session_service,
            session=session,
            agent=self.agent,
            invocation_id=results.invocation_id,
        )

        question = generate_request_confirmation_event(invocation, calls, results)
        question.custom_metadata = results.custom_metadata
        return await self.session_service.append_event(session, question)


def _open_approved_calls(session: Session, events: list[Event]) -> list[dict]:
    """Returns the calls that the first event has approved, and that have no result in the others.

    ADK 2.17 doesn't report a call again when its approval starts it, so nothing would show that a crash repeats it.
    """
    reply, *later = events
    approvals = {
        response.id
        for response in reply.get_function_responses()
        if response.name == CONFIRMATION and ToolConfirmation.from_response_dict(response.response).confirmed
    }
    returned = {response.id for event in later for response in event.get_function_responses()}

    questions = [call for event in session.events for call in event.get_function_calls() if call.id in approvals]
    approved = [question.args["originalFunctionCall"] for question in questions]
    return [call for call in approved if call["id"] not in returned]


def _lacks_question(events: list[Event]) -> bool:
    """With parallel calls, ADK 2.17 stores that one needs approval before it asks, and doesn't ask when it resumes."""
    needs_approval = any(event.actions.requested_tool_confirmations for event in events)
    has_asked = any(event.long_running_tool_ids for event in events)
    return needs_approval and not has_asked


def _without_error_text(event: Event) -> Event:
    """Keeps an exception's text, which can quote a secret, out of the task's history."""
    return event.model_copy(update={"error_message": event.error_code}) if event.error_message else event
