# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads from an ADK session how far a run has come. It is a part of resume_adk.py."""

from collections.abc import Sequence
from typing import Any

from google.adk import Event
from google.adk.agents import InvocationContext, LlmAgent
from google.adk.flows.llm_flows.functions import generate_request_confirmation_event
from google.adk.sessions import DatabaseSessionService, Session
from google.adk.tools.tool_confirmation import ToolConfirmation
from google.genai.types import Content, FunctionCall, FunctionResponse, ModelContent, Part

CONFIRMATION = "adk_request_confirmation"  # the function with which ADK asks for an approval
SIGN_IN = "adk_request_credential"  # the function with which ADK asks for a sign-in


class ResumableSessionService(DatabaseSessionService):
    """Presents an open tool call as its session's last event, because only then does ADK 2.17 resume it.

    Otherwise the task would complete without the work after a callback has changed the state.
    """

    async def get_session(self, **query: Any) -> Session | None:
        session = await super().get_session(**query)
        if session:
            _move_open_call_to_end(session.events)
        return session

    async def append_event(self, session: Session, event: Event) -> Event:
        stored = await super().append_event(session, event)
        _move_open_call_to_end(session.events)
        return stored

    async def hold_reply(self, session: Session, reply: Content, metadata: dict) -> bool:
        """Stores a reply and returns True if a parallel agent still waits for its own. They then continue together."""
        ids = {part.function_response.id for part in reply.parts or [] if part.function_response}
        questions = open_questions(session.events)
        asked = next((event for event in questions if ids.intersection(event.long_running_tool_ids or ())), None)
        if asked is None:
            return False

        branches = {question.branch for question in questions if question.invocation_id == asked.invocation_id}
        if len(branches) == 1:
            return False

        event = Event(author="user", content=reply, custom_metadata=metadata)
        event.invocation_id = asked.invocation_id
        event.branch = asked.branch
        event.isolation_scope = asked.isolation_scope
        await self.append_event(session, event)
        return True

    async def store_missing_question(self, session: Session, events: Sequence[Event]) -> Event | None:
        """With parallel calls, ADK 2.17 stores that one needs approval before it asks, and doesn't ask on resuming."""
        asked = {_held_call_id(call) for event in events for call in event.get_function_calls()}
        results = next((event for event in events if event.actions.requested_tool_confirmations.keys() - asked), None)
        if results is None:
            return None

        calls = [event for event in session.events if event.author == results.author and event.get_function_calls()]
        invocation = InvocationContext(
            session_service=self,
            session=session,
            agent=LlmAgent(name=results.author),
            invocation_id=results.invocation_id,
            branch=results.branch,
        )

        question = generate_request_confirmation_event(invocation, calls[-1], results)
        if question is None:
            return None

        question.custom_metadata = results.custom_metadata
        question.node_info = results.node_info
        question.isolation_scope = results.isolation_scope
        return await self.append_event(session, question)


def _move_open_call_to_end(events: list[Event]) -> None:
    last_turn = next((event for event in reversed(events) if event.content), None)
    if last_turn and last_turn.get_function_calls():
        events.remove(last_turn)
        events.append(last_turn)


def move_input_before_work(events: list[Event], invocation_id: str) -> None:
    """Lets a single-turn agent that resumes see its earlier calls, which it would otherwise make again.

    Such an agent sees only what follows its input. ADK 2.17 doesn't store that, and after a crash adds it at the end.
    """
    node_input = events[-1]
    is_from_user = node_input.author == "user"
    is_node_input = is_from_user and node_input.node_info.path and not node_input.get_function_responses()
    if not is_node_input:
        return

    for index, event in enumerate(events[:-1]):
        is_earlier_work = event.invocation_id == invocation_id and event.node_info.path == node_input.node_info.path
        if is_earlier_work:
            node_input.timestamp = event.timestamp
            events.insert(index, events.pop())
            return


def open_calls(events: Sequence[Event]) -> list[FunctionCall]:
    """Returns the calls of an invocation that may have begun, and have neither a result nor a question."""
    calls: dict[str | None, FunctionCall] = {}
    unfinished: dict[str | None, FunctionCall] = {}

    for event in events:
        for call in event.get_function_calls():
            calls[call.id] = call
            unfinished.pop(_held_call_id(call), None)
            if call.id not in (event.long_running_tool_ids or ()):
                unfinished[call.id] = call

        for response in event.get_function_responses():
            unfinished.pop(response.id, None)
            if released := calls.get(_released_call_id(calls.get(response.id), response)):
                unfinished[released.id] = released

    return list(unfinished.values())


def open_questions(events: Sequence[Event]) -> list[Event]:
    """Returns the events that wait for a reply, each with only the calls that wait.

    These are requests for an approval, an input or a sign-in, and the calls of long-running tools.
    """
    questions: list[Event] = []
    answered: set[str | None] = set()

    for event in reversed(events):
        if event.author == "user":
            answered.update(response.id for response in event.get_function_responses())

        if waiting := (event.long_running_tool_ids or set()) - answered:
            parts = [Part(function_call=call) for call in event.get_function_calls() if call.id in waiting]
            question = event.model_copy(update={"content": ModelContent(parts), "long_running_tool_ids": waiting})
            questions.insert(0, question)
            answered |= waiting

    return questions


def _held_call_id(question: FunctionCall) -> str | None:
    """Returns the id of the call that waits for an approval or a sign-in. Until then, a placeholder is its result."""
    args = question.args or {}
    if question.name == SIGN_IN:
        return args.get("functionCallId")
    if question.name == CONFIRMATION:
        return args["originalFunctionCall"]["id"]
    return None


def _released_call_id(question: FunctionCall | None, reply: FunctionResponse) -> str | None:
    """Returns the id of the call that a reply starts."""
    if question is None:
        return None

    response = reply.response or {}
    is_rejected = question.name == CONFIRMATION and not ToolConfirmation.from_response_dict(response).confirmed
    return None if is_rejected else _held_call_id(question)
