# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads from an ADK session how far a run has come."""

import re
from collections.abc import Sequence

from google.adk import Event
from google.adk.tools.tool_confirmation import ToolConfirmation
from google.genai.types import FunctionCall, FunctionResponse, ModelContent, Part

CONFIRMATION = "adk_request_confirmation"  # the function with which ADK asks for an approval
SIGN_IN = "adk_request_credential"  # the function with which ADK asks for a sign-in
INPUT = "adk_request_input"  # the function with which a workflow asks
REMOTE_TASK = "a2a:task_id"  # in the metadata of each event that a RemoteA2aAgent relays

# With these words, require_confirmation asks for the approval of a tool or a node.
_GATE = re.compile(r"Please approve or reject the tool call (.+?)\(\)")


def call_step_id(events: Sequence[Event], call: FunctionCall) -> str:
    """Returns the id of a model's call as a step. The model's isn't enough: a provider may use it in each turn."""
    turns = (event for event in reversed(events) if (call.id, call.name) in _call_keys(event))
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


def is_message(event: Event) -> bool:
    """Returns True if an agent gives a text or a file, and doesn't go on to call a tool."""
    if event.author == "user" or not event.content or event.get_function_calls():
        return False

    parts = [part for part in event.content.parts or [] if not part.thought]
    return any(part.text or part.inline_data or part.file_data for part in parts)


def gated_name(question: FunctionCall) -> str | None:
    """Returns the name of the tool or node for which require_confirmation asks, or None for any other question."""
    match question.args:
        case {"toolConfirmation": {"hint": str(words)}} | {"message": str(words)} if gate := _GATE.match(words):
            return gate[1]
    return None


def held_call_id(question: FunctionCall) -> str | None:
    """Returns the id of the call that waits for an approval or a sign-in. Until then, a placeholder is its result."""
    args = question.args or {}
    if question.name == SIGN_IN:
        return args.get("functionCallId")
    if question.name == CONFIRMATION:
        return str(args["originalFunctionCall"]["id"])
    return None


def _call_keys(event: Event) -> list[tuple[str | None, str | None]]:
    return [(call.id, call.name) for call in event.get_function_calls()]


def _released_call_id(question: FunctionCall | None, reply: FunctionResponse) -> str | None:
    """Returns the id of the call that a reply starts."""
    if question is None:
        return None

    response = reply.response or {}
    is_rejected = question.name == CONFIRMATION and not ToolConfirmation.from_response_dict(response).confirmed
    return None if is_rejected else held_call_id(question)
