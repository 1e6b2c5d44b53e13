# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Makes ADK continue its work when resume.py repeats a message. Copy this file into your project.

On its own, ADK 2.17 treats a repeated request as a new turn, and completes the task on a repeated approval.
It also accepts an approval as the first message of another task, which this adapter rejects.
"""

import inspect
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
from google.adk.agents import InvocationContext, LlmAgent
from google.adk.apps import App
from google.adk.artifacts import BaseArtifactService
from google.adk.flows.llm_flows.functions import generate_request_confirmation_event
from google.adk.sessions import DatabaseSessionService, Session
from google.adk.tools import BaseTool, FunctionTool, LongRunningFunctionTool
from google.adk.tools.tool_confirmation import ToolConfirmation
from google.genai.types import FinishReason, FunctionCall, FunctionResponse, ModelContent

from resume import CallInDoubtError, describe_error, is_safe_to_repeat

TAG = "a2a_message"
CONFIRMATION = "adk_request_confirmation"  # the function with which ADK asks for an approval
SIGN_IN = "adk_request_credential"  # the function with which ADK asks for a sign-in

logger = logging.getLogger(__name__)


def reports_all_work(app: App) -> bool:
    """Returns True only if the app is certain to do all of its work in tool calls, which AppExecutor reports first.

    That holds for a single LlmAgent whose tools are functions. Workflows, sub-agents, plugins, callbacks, toolsets,
    code executors and the model's built-in tools can all work without a report.
    """
    agent = app.root_agent
    if type(agent) is not LlmAgent:
        return False

    callbacks = [value for name, value in agent if name.endswith("_callback")]
    instruction_providers = filter(callable, [agent.instruction, agent.global_instruction])
    built_in_tools = agent.generate_content_config and agent.generate_content_config.tools
    if any([app.plugins, agent.sub_agents, agent.code_executor, built_in_tools, *callbacks, *instruction_providers]):
        return False

    return all(inspect.isroutine(tool) or type(tool) in (FunctionTool, LongRunningFunctionTool) for tool in agent.tools)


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

    def _interrupted_run(self, call: FunctionCall) -> Event:
        """Reports a run that is in doubt. It has no id, because the result of the next run must not close it."""
        return Event(author=self.agent.name, content=ModelContent([{"function_call": {"name": call.name}}]))

    async def _start_or_continue(self, *, user_id: str, session_id: str, **request) -> AsyncIterator[Event]:
        session = await self.session_service.get_session(app_name=self.app_name, user_id=user_id, session_id=session_id)
        tag = request["run_config"].custom_metadata[TAG]
        stored = [event for event in session.events if (event.custom_metadata or {}).get(TAG) == tag]

        if _lacks_question(stored):
            stored.append(await self._store_question(session, stored[-1]))

        if stored:
            open_calls = _open_calls(session, stored[0].invocation_id)
            if unsafe := [call.name for call in open_calls if call.name not in self._tools_safe_to_repeat()]:
                raise CallInDoubtError(unsafe)

            # The first event is the message. The others may have a result or a question that didn't reach the task.
            for event in stored[1:]:
                yield event

            # ADK 2.17 doesn't report a call again when a reply starts it, so nothing would show that it is repeated.
            replayed = [call for event in stored for call in event.get_function_calls()]
            for call in open_calls:
                if call not in replayed:
                    yield self._interrupted_run(call)
            request.update(invocation_id=stored[0].invocation_id, new_message=None)

        async with aclosing(super().run_async(user_id=user_id, session_id=session_id, **request)) as events:
            async for event in events:
                yield event

    def _tools_safe_to_repeat(self) -> set[str]:
        tools = [FunctionTool(tool) if inspect.isroutine(tool) else tool for tool in getattr(self.agent, "tools", [])]
        marked = [tool for tool in tools if is_safe_to_repeat(tool) or is_safe_to_repeat(getattr(tool, "func", None))]
        return {tool.name for tool in marked if isinstance(tool, BaseTool)}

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


def _open_calls(session: Session, invocation_id: str) -> list[FunctionCall]:
    """Returns the calls of an invocation that may have begun, and have no result. ADK runs them when it resumes."""
    calls = {}
    open_calls = {}

    for event in session.events:
        calls.update({call.id: call for call in event.get_function_calls()})
        if event.invocation_id != invocation_id:
            continue

        for call in event.get_function_calls():
            if call.name not in (CONFIRMATION, SIGN_IN):
                open_calls[call.id] = call

        for response in event.get_function_responses():
            open_calls.pop(response.id, None)
            if released := calls.get(_released_call_id(calls.get(response.id), response)):
                open_calls[released.id] = released

    return list(open_calls.values())


def _released_call_id(question: FunctionCall | None, reply: FunctionResponse) -> str | None:
    """Returns the id of the call that an approval or a sign-in starts. Until then, a placeholder is its result."""
    if question is None:
        return None
    if question.name == SIGN_IN:
        return question.args["functionCallId"]
    if question.name == CONFIRMATION and ToolConfirmation.from_response_dict(reply.response).confirmed:
        return question.args["originalFunctionCall"]["id"]
    return None


def _lacks_question(events: list[Event]) -> bool:
    """With parallel calls, ADK 2.17 stores that one needs approval before it asks, and doesn't ask when it resumes."""
    needs_approval = any(event.actions.requested_tool_confirmations for event in events)
    has_asked = any(event.long_running_tool_ids for event in events)
    return needs_approval and not has_asked


def _without_error_text(event: Event) -> Event:
    """Keeps an exception's text, which can quote a secret, out of the task's history."""
    return event.model_copy(update={"error_message": event.error_code}) if event.error_message else event
