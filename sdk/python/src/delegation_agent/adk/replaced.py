# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps an answer out of the task if an after_agent_callback replaces it, as one that redacts does.

ADK 2.18 emits the answer, and then the callback's as a second event.
"""

from collections.abc import AsyncGenerator
from contextlib import aclosing

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext
from google.adk.plugins import BasePlugin

from .attempt import Attempt
from .session import is_message


def note_agent(attempt: Attempt, agent: BaseAgent, invocation: InvocationContext) -> None:
    """Notes whose callbacks can replace the answer of an agent that starts: its own, or those of one around it."""
    plugins = invocation.plugin_manager.plugins
    has_plugin = any(type(plugin).after_agent_callback is not BasePlugin.after_agent_callback for plugin in plugins)

    names = set()
    around: BaseAgent | None = agent
    while around:
        if has_plugin or around.after_agent_callback:
            names.add(around.name)
        around = around.parent_agent
    attempt.replacers[agent.name] = names


async def without_replaced_answers(attempt: Attempt, events: AsyncGenerator[Event]) -> AsyncGenerator[Event]:
    """Holds such an answer back until its branch has gone on."""
    held: list[Event] = []

    async with aclosing(events):
        async for event in events:
            decided = [answer for answer in held if _follows(event, answer)]
            for answer in decided:
                held.remove(answer)
                if not _replaces(attempt, event, answer):
                    yield answer

            if is_message(event) and _replacers(attempt, event):
                held.append(event)
            else:
                yield event

    for answer in held:
        yield answer


def _replacers(attempt: Attempt, answer: Event) -> set[str]:
    """A resumed run sends the stored events of agents that don't start again."""
    return attempt.replacers.get(answer.author, {answer.author} if attempt.run.is_resumed else set())


def _follows(event: Event, answer: Event) -> bool:
    first, second = (f"{branch}." if branch else "" for branch in (event.branch, answer.branch))
    return bool(event.content or event.error_code) and (first.startswith(second) or second.startswith(first))


def _replaces(attempt: Attempt, event: Event, answer: Event) -> bool:
    """In a workflow, the callback's answer is an error, because its node already has an output."""
    return event.author in _replacers(attempt, answer) and bool(is_message(event) or event.error_code)
