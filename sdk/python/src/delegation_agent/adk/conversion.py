# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Converts between the messages of A2A and the requests and events of ADK."""

from typing import Any

from a2a.server.agent_execution import RequestContext
from a2a.server.events import Event as TaskEvent
from a2a.types import Part, TaskState, TaskStatusUpdateEvent
from google.adk import Event
from google.adk.a2a.converters.event_converter import convert_event_to_a2a_events
from google.adk.a2a.converters.part_converter import (
    A2APartToGenAIPartConverter,
    convert_a2a_part_to_genai_part,
    is_file_uri_placeholder,
)
from google.adk.a2a.converters.request_converter import AgentRunRequest, convert_a2a_request_to_agent_run_request
from google.genai import types

from ..marks import UNMARKED
from ..reports import READ_ONLY_KEY, part_data
from .attempt import as_json, current_attempt
from .session import CONFIRMATION

TAG = "a2a_message"  # in an event's metadata, the message that has caused it
ASKS = "a2a_question"  # in an event's metadata, true if its text is a question


def run_request(
    context: RequestContext, part_converter: A2APartToGenAIPartConverter, *, max_llm_calls: int
) -> AgentRunRequest:
    """Limits the run, and tags it with its message. ADK copies the tag to each event that the message causes."""
    run = current_attempt.get().run
    request = convert_a2a_request_to_agent_run_request(context, part_converter)
    assert request.run_config and request.new_message

    tag = {TAG: f"{run.task.id}/{run.message.message_id}"}
    request.run_config.custom_metadata = (request.run_config.custom_metadata or {}) | tag
    request.run_config.max_llm_calls = max_llm_calls

    # The operator sends the reason for a rejection as the message's comment.
    if "comment" in run.message.metadata:
        _add_reason(request.new_message, str(run.message.metadata["comment"]))
    return request


def model_part(part: Part) -> types.Part | None:
    """Hands data to the model as text. ADK 2.17 would wrap it in a file."""
    if part.HasField("data") and "adk_type" not in part.metadata:
        return types.Part(text=as_json(part_data(part)))

    converted = convert_a2a_part_to_genai_part(part)
    if converted and is_file_uri_placeholder(converted):
        current_attempt.get().run.fail(
            "ADK gives a model no file by its URL. Send the file's content, or the URL as text."
        )
    return converted


def task_events(event: Event, *context: Any) -> list[TaskEvent]:
    updates = convert_event_to_a2a_events(event, *context)
    last = updates[-1] if updates else None
    if not (isinstance(last, TaskStatusUpdateEvent) and event.content and last.status.HasField("message")):
        return updates

    # A resumed run sends its stored events again. By this id, those that the task has are left out.
    last.status.message.message_id = event.id

    for part in last.status.message.parts:
        if _is_read_only_call(event.author, part):
            part.metadata[READ_ONLY_KEY] = True  # ADK refuses an unknown member in the data

    if (event.custom_metadata or {}).get(ASKS):
        last.status.state = TaskState.TASK_STATE_INPUT_REQUIRED
    return updates


def _add_reason(reply: types.Content, reason: str) -> None:
    """The hint is stored with the rejection, and reaches the tool's context. CallWatcher hands it to the model."""
    for part in reply.parts or []:
        decision = part.function_response
        if decision and decision.name == CONFIRMATION and decision.response == {"confirmed": False}:
            decision.response = {"confirmed": False, "hint": reason}


def _is_read_only_call(agent: str, part: Part) -> bool:
    if dict(part.metadata).get("adk_type") != "function_call":
        return False

    tool = str(dict(part.data.struct_value).get("name"))
    return current_attempt.get().marks.get((agent, tool), UNMARKED).read_only
