# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Finds what a model said just before an interrupt, which the operator shows to the approver."""

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, ToolMessage
from langgraph.types import Interrupt

from .checkpoints import Write, interrupts_in, messages_in, open_calls


def last_words(writes: list[Write], interrupt: Interrupt) -> str:
    """Returns the words of the agent or sub-agent that asks, or "" if it has only spoken about an earlier step."""
    # An interrupt is stored at each level on its way up. Only the deepest one belongs to the sub-agent that asks.
    namespaces = {write.namespace for write in writes for item in interrupts_in(write) if item.id == interrupt.id}
    asker = max(namespaces, key=len, default="")

    updates = [write.value for write in writes if write.namespace == asker and write.key == "messages"]
    return _words_of_open_step(messages_in(updates))


def _words_of_open_step(messages: list[BaseMessage]) -> str:
    turns = [message for message in messages if isinstance(message, AIMessage | HumanMessage)]
    if not turns or not isinstance(turns[-1], AIMessage):
        return ""

    has_all_results = isinstance(messages[-1], ToolMessage) and not open_calls(messages)
    return "" if has_all_results else str(turns[-1].text).strip()
