# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves an ADK app over A2A, and continues its work when resume.py repeats a message.

Copy this file into your project, together with the other resume_adk_*.py files.

On its own, ADK 2.17 treats a repeated request as a new turn, and completes the task on a repeated approval.
It also accepts an approval as the first message of another task, which this adapter rejects.
"""

import json
import logging
from collections.abc import AsyncIterator
from contextlib import aclosing
from functools import partial

from a2a.server.agent_execution import RequestContext
from a2a.server.events import Event as TaskEvent
from a2a.server.events import EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import Part, Task, TaskState
from google.adk import Event, Runner
from google.adk.a2a.converters.event_converter import convert_event_to_a2a_events
from google.adk.a2a.converters.part_converter import A2APartToGenAIPartConverter, convert_a2a_part_to_genai_part
from google.adk.a2a.converters.request_converter import AgentRunRequest, convert_a2a_request_to_agent_run_request
from google.adk.a2a.executor.a2a_agent_executor import A2aAgentExecutor
from google.adk.a2a.executor.config import A2aAgentExecutorConfig
from google.adk.a2a.executor.interceptors.include_artifacts_in_a2a_event import (
    include_artifacts_in_a2a_event_interceptor,
)
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.apps import App
from google.adk.artifacts import BaseArtifactService
from google.adk.sessions import Session
from google.genai import types
from google.protobuf.json_format import MessageToJson

from resume import describe_error, tool_reports
from resume_adk_calls import AT_CALL_LIMIT, CallWatcher, Run, as_json, current_run, reports_all_work
from resume_adk_session import ResumableSessionService, open_calls, open_questions

__all__ = ["AppExecutor", "ResumableSessionService", "reports_all_work"]

TAG = "a2a_message"  # in an event's metadata, the message that has caused it
ASKS = "a2a_question"  # in an event's metadata, true if its text is a question

logger = logging.getLogger(__name__)


class AppExecutor(A2aAgentExecutor):
    """Serves a resumable app. Each file that a tool saves becomes an artifact of the task.

    `files` is needed only for such tools. It must survive a restart, because a resumed task sends its files again.
    `max_llm_calls` is that of ADK's RunConfig, whose default applies without it. A task that exceeds it fails.
    """

    def __init__(
        self,
        app: App,
        sessions: ResumableSessionService,
        files: BaseArtifactService | None = None,
        *,
        max_llm_calls: int | None = None,
    ) -> None:
        if not (app.resumability_config and app.resumability_config.is_resumable):
            raise ValueError("The app would skip work after a reply. Set ResumabilityConfig(is_resumable=True).")

        runner = _ResumingRunner(app=app, session_service=sessions, artifact_service=files)
        runner.plugin_manager.plugins.insert(0, CallWatcher("call_watcher"))
        config = A2aAgentExecutorConfig(
            request_converter=partial(_run_request, max_llm_calls=max_llm_calls),
            a2a_part_converter=_model_part,
            event_converter=_task_events,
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
            current_run.set(Run(updater, tool_reports(context.current_task)))
            await super().execute(context, event_queue)


def _starts_task_with_tool_part(context: RequestContext) -> bool:
    """ADK 2.17 acts on a confirmation in any task of the context, so whoever may start a task could approve."""
    is_first = context.message.message_id == context.current_task.history[0].message_id
    return is_first and any("adk_type" in part.metadata for part in context.message.parts)


def _has_result(task: Task) -> bool:
    """ADK 2.17 names the artifact of each saved file, but not that of the result."""
    return any(not artifact.name for artifact in task.artifacts)


def _run_request(
    context: RequestContext, part_converter: A2APartToGenAIPartConverter, *, max_llm_calls: int | None
) -> AgentRunRequest:
    """Limits the run, and tags it with its message. ADK copies the tag to each event that the message causes."""
    request = convert_a2a_request_to_agent_run_request(context, part_converter)
    request.run_config.custom_metadata[TAG] = f"{context.task_id}/{context.message.message_id}"
    if max_llm_calls is not None:
        request.run_config.max_llm_calls = max_llm_calls
    return request


def _model_part(part: Part) -> types.Part | None:
    """Hands data to the model as text. ADK 2.17 would wrap it in a file."""
    if part.HasField("data") and "adk_type" not in part.metadata:
        # Protobuf has no integers, so order 17 would become 17.0.
        data = json.loads(MessageToJson(part.data), parse_float=lambda text: json.loads(text.removesuffix(".0")))
        return types.Part(text=as_json(data))
    return convert_a2a_part_to_genai_part(part)


def _task_events(event: Event, *context) -> list[TaskEvent]:
    updates = convert_event_to_a2a_events(event, *context)
    if (event.custom_metadata or {}).get(ASKS):
        updates[-1].status.state = TaskState.TASK_STATE_INPUT_REQUIRED
    return updates


class _ResumingRunner(Runner):
    async def run_async(self, **request) -> AsyncIterator[Event]:
        run = current_run.get()
        try:
            async with aclosing(self._start_or_continue(run, **request)) as events:
                async for event in events:
                    yield _without_error_text(event)
                    if run.failure:
                        run.fail(run.failure)
        except Exception as error:
            # ADK's executor would report only an id to search for in the log.
            logger.exception("The run in session %s failed", request["session_id"])
            cause = run.failure or _describe(error)
            yield Event(author=self.agent.name, error_code=type(error).__name__, error_message=cause)

    async def _start_or_continue(self, run: Run, **request) -> AsyncIterator[Event]:
        session, stored = await self._load(request)
        if question := await self.session_service.store_missing_question(session, stored):
            stored.append(question)

        if stored:
            invocation = _invocation(session, stored)
            run.interrupted = {call.id: call.name for call in open_calls(invocation)}
            is_waiting = bool(open_questions(invocation)) and not run.interrupted
            request.update(invocation_id=stored[0].invocation_id, new_message=None)
        else:
            tag = request["run_config"].custom_metadata
            is_waiting = await self.session_service.hold_reply(session, request["new_message"], tag)

        # The first event is the message. The others may have a result or a question that didn't reach the task.
        for event in stored[1:]:
            if not any(call.id in run.interrupted for call in event.get_function_calls()):
                yield event

        # When a SequentialAgent of ADK 2.17 resumes, it skips a step that still waits for a reply.
        if not is_waiting:
            async with aclosing(super().run_async(**request)) as events:
                async for event in events:
                    yield event

        session, stored = await self._load(request)
        if ending := _ending(run, _invocation(session, stored), stored):
            yield ending

    async def _load(self, request: dict) -> tuple[Session, list[Event]]:
        """Returns the session, and the events that the request's message has caused."""
        session = await self.session_service.get_session(
            app_name=self.app_name, user_id=request["user_id"], session_id=request["session_id"]
        )
        tag = request["run_config"].custom_metadata[TAG]
        return session, [event for event in session.events if (event.custom_metadata or {}).get(TAG) == tag]


def _describe(error: Exception) -> str:
    """A sequential or parallel agent of ADK 2.17 raises at the limit of model calls without an event about it."""
    return AT_CALL_LIMIT if isinstance(error, LlmCallsLimitExceededError) else describe_error(error)


def _invocation(session: Session, stored: list[Event]) -> list[Event]:
    """Adds the events before a reply to those that it has caused."""
    return [event for event in session.events if event.invocation_id == stored[0].invocation_id]


def _ending(run: Run, invocation: list[Event], stored: list[Event]) -> Event | None:
    """Returns the question or the result, unless ADK's last event is just that. Fails a run that has left work open."""
    if run.failure:
        run.fail(run.failure)

    # Parallel agents can each have a question. ADK 2.17 shows only the last, and applies a reply to only one agent.
    if questions := open_questions(invocation):
        asked = [event.long_running_tool_ids for event in stored if event.long_running_tool_ids]
        return None if asked[-1:] == [questions[-1].long_running_tool_ids] else questions[-1]

    answer = next((event for event in reversed(stored) if _is_message(event) or event.output is not None), None)
    unfinished = {call.id: call.name for call in open_calls(invocation)} | run.hidden

    # A sub-agent with mode="task" asks in words, while the call that has started it stays open.
    if answer and _is_message(answer) and answer.isolation_scope in unfinished:
        return Event(author=answer.author, content=answer.content, custom_metadata={ASKS: True})
    if unfinished:
        names = " and ".join(sorted(set(unfinished.values())))
        run.fail(f"The agent stopped without the result of {names}. Check whether that work was done.")

    return _result(answer, stored) if answer else None


def _result(answer: Event, stored: list[Event]) -> Event | None:
    """ADK 2.17 takes the last content as the result, even that of exit_loop, and drops the output of a node."""
    last = next(event for event in reversed(stored) if event.content)
    if answer is last and _is_message(answer):
        return None
    if answer.output is None:
        return Event(author=answer.author, content=answer.content)

    text = answer.output if isinstance(answer.output, str) else as_json(answer.output)
    return Event(author=answer.author, content=types.ModelContent(text))


def _is_message(event: Event) -> bool:
    """Returns True if an agent gives a text or a file, and doesn't go on to call a tool."""
    if event.author == "user" or not event.content or event.get_function_calls():
        return False

    parts = [part for part in event.content.parts or [] if not part.thought]
    return any(part.text or part.inline_data or part.file_data for part in parts)


def _without_error_text(event: Event) -> Event:
    """Keeps an exception's text, which can quote a secret, out of the task's history."""
    return event.model_copy(update={"error_message": event.error_code}) if event.error_message else event
