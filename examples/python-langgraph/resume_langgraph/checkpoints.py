# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads what a graph and its sub-agents have stored."""

from dataclasses import dataclass

from langchain_core.messages import AIMessage, BaseMessage, ToolCall, ToolMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.graph.state import CompiledStateGraph


@dataclass
class Write:
    """A value that one run of a node has written to a key of the state."""

    namespace: str  # empty for the graph itself; each run of a sub-agent or subgraph has its own
    node_id: str
    key: str
    value: object


async def task_writes(graph: CompiledStateGraph, config: RunnableConfig) -> list[Write]:
    """Returns a task's writes, oldest first. The state can't replace them: it has earlier tasks, and no sub-agents."""
    if not isinstance(graph.checkpointer, BaseCheckpointSaver):
        raise ValueError("The graph has no checkpointer. Compile it with one.")

    checkpoints = [saved async for saved in graph.checkpointer.alist(config, filter=config["metadata"])]

    return [
        Write(saved.config["configurable"]["checkpoint_ns"], *write)
        for saved in reversed(checkpoints)
        for write in saved.pending_writes or []
    ]


def finished_nodes(writes: list[Write]) -> set[str]:
    """Returns the ids of the nodes whose output is stored, so that LangGraph doesn't run them again."""
    return {write.node_id for write in writes if write.key not in ("__interrupt__", "__resume__", "__error__")}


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
