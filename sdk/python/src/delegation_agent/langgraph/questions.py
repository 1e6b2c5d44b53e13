# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Asks a graph's interrupts, one at a time, and turns a reply into the value that resumes one."""

from typing import Any

from a2a.types import Message, Part, Task
from langgraph.types import Command, Interrupt

from ..repeats import refuse_failed_request
from ..reports import data_part, json_text, part_data
from ..run import Run
from ..storage.tasks import QUESTION_ARTIFACT
from .parts import message_text

# HumanInTheLoopMiddleware's default description only repeats the call.
_DEFAULT_DESCRIPTION = "Tool execution requires approval"


async def ask(run: Run, interrupt: Interrupt, words: str) -> None:
    """Publishes an interrupt as LangGraph's Agent Server does, so that the operator applies its rules for replies."""
    updater = run.updater
    for call in calls_to_approve(interrupt):
        refuse_failed_request(run, str(call.get("name")), call.get("args") or {})

    # The model's words get their own message. Inside the question, they could imitate a call.
    if words:
        await updater.start_work(updater.new_agent_message([Part(text=words)]))

    await updater.add_artifact([data_part(_form(interrupt))], artifact_id=QUESTION_ARTIFACT, name="Interrupt")

    text = "Do you approve?" if calls_to_approve(interrupt) else "The agent asks:"
    await updater.requires_input(updater.new_agent_message([Part(text=text)], {"interrupt": interrupt.id}))


def follows_question(task: Task) -> bool:
    """Returns True if the task's latest message is the first reply to a question."""
    return any("interrupt" in message.metadata for message in task.history[-2:-1])


def resume_command(task: Task, reply: Message, interrupts: tuple[Interrupt, ...]) -> Command[Any] | None:
    """Returns None if the reply decides nothing, or if its question isn't open.

    A reply resumes only the interrupt that the user saw. Otherwise a repeated approval would approve the next call.
    """
    interrupt = open_question(task, interrupts)
    if interrupt is None:
        return None

    match [part_data(part) for part in reply.parts if part.HasField("data")]:
        case [{"resume": dict(values)}] if interrupt.id in values:
            return Command(resume={interrupt.id: values[interrupt.id]})

    # Words never reach a graph's own code, because `if interrupt(...)` takes "no" for a yes.
    calls = calls_to_approve(interrupt)
    decision = _decision(reply)
    if not (calls and decision):
        return None

    is_batched = "action_requests" in interrupt.value
    return Command(resume={interrupt.id: {"decisions": [decision] * len(calls)} if is_batched else decision})


def open_question(task: Task, interrupts: tuple[Interrupt, ...]) -> Interrupt | None:
    """Returns the interrupt of the task's latest question, unless the graph has left it."""
    return next((interrupt for interrupt in interrupts if interrupt.id == last_asked(task)), None)


def subject(interrupt: Interrupt) -> str:
    """Returns what a reply decides. For an approval that is its calls, whatever their descriptions are."""
    return json_text([(call.get("name"), call.get("args")) for call in calls_to_approve(interrupt)] or interrupt.value)


def calls_to_approve(interrupt: Interrupt) -> list[dict[str, Any]]:
    """Returns the calls that HumanInTheLoopMiddleware asks about, in its modes "batched" and "per_call"."""
    match interrupt.value:
        case {"action_requests": [*calls]}:
            return calls
        case {"type": "tool_approval", "name": _, "args": _}:
            return [interrupt.value]
    return []


def _form(interrupt: Interrupt) -> dict[str, Any]:
    form = {"id": interrupt.id, "value": interrupt.value}
    if interrupt.response_schema is not None:
        form["response_schema"] = interrupt.response_schema

    if calls := [_without_default_description(call) for call in calls_to_approve(interrupt)]:
        is_batched = "action_requests" in interrupt.value
        form["value"] = {**interrupt.value, "action_requests": calls} if is_batched else calls[0]
    return form


def _without_default_description(call: dict[str, Any]) -> dict[str, Any]:
    is_default = str(call.get("description")).startswith(_DEFAULT_DESCRIPTION)
    return {name: value for name, value in call.items() if not (is_default and name == "description")}


def _decision(reply: Message) -> dict[str, str] | None:
    """Returns None for a reply that decides nothing, such as "approve" with a condition in a second part."""
    match [part.text.strip().lower() for part in reply.parts]:
        case ["approve"]:
            return {"type": "approve"}
        case ["reject", *_]:
            return {"type": "reject", "message": message_text(reply)}
    return None


def last_asked(task: Task) -> str | None:
    """Returns the id of the interrupt in the task's latest question."""
    asked = [m.metadata["interrupt"] for m in task.history if "interrupt" in m.metadata]
    return str(asked[-1]) if asked else None
