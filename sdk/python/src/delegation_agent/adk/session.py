# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads from an ADK session how far a run has come."""

from collections.abc import Sequence

from google.adk import Event
from google.adk.tools.tool_confirmation import ToolConfirmation
from google.genai.types import FunctionCall, FunctionResponse, ModelContent, Part

CONFIRMATION = "adk_request_confirmation"  # the function with which ADK asks for an approval
SIGN_IN = "adk_request_credential"  # the function with which ADK asks for a sign-in


def call_step_id(events: Sequence[Event], call: FunctionCall) -> str:
    """Returns the id of a model's call as a step. The model's isn't enough: a provider may use it in each turn."""
    turns = (event for event in reversed(events) if any(made.id == call.id for made in event.get_function_calls()))
    return f"{next((event.id for event in turns), '')}:{call.id}:{call.name}"


def move_open_call_to_end(events: list[Event]) -> None:
    last_turn = next((index for index in reversed(range(len(events))) if events[index].content), None)
    if last_turn is not None and events[last_turn].get_function_calls():
        events.append(events.pop(last_turn))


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
            unfinished.pop(held_call_id(call), None)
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


def held_call_id(question: FunctionCall) -> str | None:
    """Returns the id of the call that waits for an approval or a sign-in. Until then, a placeholder is its result."""
    args = question.args or {}
    if question.name == SIGN_IN:
        return args.get("functionCallId")
    if question.name == CONFIRMATION:
        return str(args["originalFunctionCall"]["id"])
    return None


def _released_call_id(question: FunctionCall | None, reply: FunctionResponse) -> str | None:
    """Returns the id of the call that a reply starts."""
    if question is None:
        return None

    response = reply.response or {}
    is_rejected = question.name == CONFIRMATION and not ToolConfirmation.from_response_dict(response).confirmed
    return None if is_rejected else held_call_id(question)
