# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Decides whether a graph that has stopped has finished its task, and what its answer is."""

import re

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, ToolMessage, convert_to_messages
from langgraph.types import StateSnapshot

from ..errors import TaskError
from ..reports import json_text
from .checkpoints import Write, messages_in, open_calls

# Not every provider's package normalizes the reason why a model has stopped, so these are the providers' own words.
REASON_KEYS = ("normalized_finish_reason", "finish_reason", "stop_reason", "stopReason", "done_reason")
NORMAL_ANSWERS = {"stop", "end_turn", "stop_sequence", "complete", "completed", "eos", "eos_token"}
NORMAL_CALLS = {"tool_call", "tool_calls", "tool_use", "function_call"}
TOKEN_LIMITS = {"length", "max_tokens", "model_length"}

# LangChain 1.7's middleware for limits and retries, and LangGraph 1.3's create_react_agent, write these in the model's
# place when they give up. Only the text identifies them.
GIVING_UP = re.compile(
    r"Model call limits exceeded|Model call failed after|.*[Tt]ool call limit reached|Sorry, need more steps"
)

# A node writes to these channels to start another. The names are those of LangGraph 1.3.
_ROUTES = ("branch:to:", "join:", "__pregel_tasks")


def answer(state: StateSnapshot, writes: list[Write]) -> str:
    """Returns the task's result. Raises TaskError unless each model has stopped normally and left no call open."""
    if state.next:
        raise TaskError("The graph stopped at a breakpoint. Ask with interrupt() instead.")

    for turn in _last_turns(writes):
        _require_normal_stop(turn)

    messages = state.values.get("messages", [])
    if open_calls(messages):
        raise TaskError("The graph stopped before the model's last tool call, which hasn't run.")

    # The state may still have the structured answer of an earlier task.
    structured = state.values.get("structured_response")
    is_own = any(write.key == "structured_response" and not write.namespace for write in writes)
    if is_own and structured is not None:
        return json_text(structured)

    has_answer = messages and not isinstance(messages[-1], HumanMessage)
    if not has_answer:
        return ""

    answers = _parallel_answers(writes)
    return "\n\n".join(answers) if len(answers) > 1 else str(messages[-1].text)


def close_unfinished_task(state: StateSnapshot) -> list[BaseMessage]:
    """Closes the turn of a canceled or failed task. Providers refuse a conversation with an open tool call."""
    calls = open_calls(state.values.get("messages", []))
    is_unfinished = calls or state.next
    if not is_unfinished:
        return []

    results = [ToolMessage("This call may or may not have run.", tool_call_id=call["id"]) for call in calls]
    return [*results, AIMessage("That task was canceled or has failed, so I won't continue it unless you ask.")]


def _parallel_answers(writes: list[Write]) -> list[str]:
    """Returns the last words of the nodes that have spoken last, and of those that have ended a branch before."""
    own = [write for write in writes if not write.namespace]
    spoken = {write.node_id: (write, words) for write in own if (words := _words(write))}
    continued = {write.node_id for write in own if write.key.startswith(_ROUTES)}
    last_step = max((write.checkpoint_id for write, _ in spoken.values()), default="")

    return [
        words for write, words in spoken.values() if write.checkpoint_id == last_step or write.node_id not in continued
    ]


def _words(write: Write) -> str:
    """Returns the text of the last message in an update, if that is an answer."""
    if (
        write.key != "messages"
        or not isinstance(write.value, list | tuple | dict | BaseMessage)
        or _is_overwrite(write.value)
    ):
        return ""

    updates = write.value[-1:] if isinstance(write.value, list) else [write.value]
    match convert_to_messages(updates):
        case [AIMessage(tool_calls=[]) as message]:
            return str(message.text)
    return ""


def _is_overwrite(value: object) -> bool:
    return isinstance(value, dict) and "__overwrite__" in value


def _last_turns(writes: list[Write]) -> list[AIMessage]:
    """Returns the model's last turn in the graph and in each sub-agent, whose caller sees only its text."""
    turns: dict[str, AIMessage] = {}
    for write in writes:
        for message in messages_in(write.value) if write.key == "messages" else []:
            if isinstance(message, HumanMessage):
                turns.pop(write.namespace, None)  # a subgraph writes the earlier tasks' messages again
            elif isinstance(message, AIMessage) and _tells_how_model_stopped(message):
                turns[write.namespace] = message
    return list(turns.values())


def _tells_how_model_stopped(message: AIMessage) -> bool:
    """Leaves out a node's own words, which would hide the model's turn before them."""
    return bool(message.response_metadata or message.invalid_tool_calls or GIVING_UP.match(message.text))


def _require_normal_stop(turn: AIMessage) -> None:
    reasons = [str(turn.response_metadata.get(key) or "").lower() for key in REASON_KEYS]
    reason = next((reason for reason in reasons if reason not in ("", "other")), "stop")

    if reason in TOKEN_LIMITS:
        raise TaskError("The model stopped at its token limit.")
    if reason not in NORMAL_ANSWERS | NORMAL_CALLS:
        raise TaskError(f"The model stopped early: {reason}.")
    if turn.invalid_tool_calls:
        raise TaskError("The model's last tool call is malformed, so it hasn't run.")
    if not turn.response_metadata and GIVING_UP.match(turn.text):
        raise TaskError("The agent gave up at its limit of steps, calls or retries.")
