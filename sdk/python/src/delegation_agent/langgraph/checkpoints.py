# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads what a graph and its sub-agents have stored."""

from dataclasses import dataclass
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolCall, ToolMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.types import Interrupt


@dataclass
class Write:
    """A value that one run of a node has written to a key of the state."""

    namespace: str  # empty for the graph itself; each run of a sub-agent or subgraph has its own
    checkpoint_id: str  # is the same for the nodes that have run in parallel
    node_id: str
    key: str
    value: object


async def has_checkpoint(saver: BaseCheckpointSaver[Any], config: RunnableConfig) -> bool:
    """Returns False if a task has stored nothing."""
    return bool([saved async for saved in saver.alist(config, filter=config["metadata"], limit=1)])


def finished_nodes(writes: list[Write]) -> set[str]:
    """Returns the ids of the nodes whose output is stored, so that LangGraph doesn't run them again."""
    return {write.node_id for write in writes if write.key not in ("__interrupt__", "__resume__", "__error__")}


def interrupts_in(write: Write) -> list[Interrupt]:
    if write.key != "__interrupt__":
        return []

    stored = write.value if isinstance(write.value, list | tuple) else [write.value]
    return [item for item in stored if isinstance(item, Interrupt)]


def runs_again(path: str, finished: set[str]) -> bool:
    """Returns True if no node around a step has stored its output. The path is that of the step's node."""
    return finished.isdisjoint(node.rpartition(":")[2] for node in path.split("|"))


def messages_in(value: object) -> list[BaseMessage]:
    """Returns the message objects in a node's update of `messages`."""
    match value:
        case BaseMessage():
            return [value]
        case [*items] | {"$writes": [*items]}:  # the stream's form for several updates by one node
            return [message for item in items for message in messages_in(item)]
    return []


def open_calls(messages: list[BaseMessage]) -> list[ToolCall]:
    """Returns the calls of the model's last turn that have no result. An earlier turn may have used the same ids."""
    calls: list[ToolCall] = []
    for message in messages:
        if isinstance(message, AIMessage):
            calls = message.tool_calls
        elif isinstance(message, ToolMessage):
            calls = [call for call in calls if call["id"] != message.tool_call_id]
    return calls
