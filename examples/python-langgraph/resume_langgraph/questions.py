# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Asks a graph's interrupts, one at a time, and turns a reply into the value that resumes one."""

import json

from a2a.server.tasks import TaskUpdater
from a2a.types import Message, Part, Task
from langgraph.types import Command, Interrupt

from .parts import json_text, message_text, part_data

# A2A can't remove an artifact, so a question and the answer share this id, and each replaces the one before it.
ARTIFACT_ID = "result"


async def ask(updater: TaskUpdater, task: Task, interrupt: Interrupt, words: str) -> None:
    if calls := _calls_to_approve(interrupt):
        text = await _prepare_approval(updater, task, interrupt, calls)
    else:
        text = await _prepare_form(updater, interrupt)

    # The model's words get their own message. Inside the question, they could imitate a call.
    if words:
        await updater.start_work(updater.new_agent_message([Part(text=words)]))

    await updater.requires_input(updater.new_agent_message([Part(text=text)], {"interrupt": interrupt.id}))


def follows_question(task: Task) -> bool:
    """Returns True if the task's latest message is the first reply to a question."""
    return any("interrupt" in message.metadata for message in task.history[-2:-1])


def resume_command(task: Task, reply: Message, interrupts: tuple[Interrupt, ...]) -> Command | None:
    """Returns None if the reply decides nothing, or if its question isn't open.

    A reply resumes only the interrupt that the user saw. Otherwise a repeated approval would approve the next call.
    """
    interrupt = next((interrupt for interrupt in interrupts if interrupt.id == _last_asked(task)), None)
    if interrupt is None:
        return None

    match [part_data(part) for part in reply.parts if part.HasField("data")]:
        case [{"resume": dict(values)}] if interrupt.id in values:
            return Command(resume={interrupt.id: values[interrupt.id]})

    # Words never reach a graph's own code, because `if interrupt(...)` takes "no" for a yes.
    calls = _calls_to_approve(interrupt)
    decision = _decision(reply)
    if not (calls and decision):
        return None

    is_batched = "action_requests" in interrupt.value
    return Command(resume={interrupt.id: {"decisions": [decision] * len(calls)} if is_batched else decision})


def _calls_to_approve(interrupt: Interrupt) -> list[dict]:
    """Returns the calls that HumanInTheLoopMiddleware asks about, in its modes "batched" and "per_call"."""
    match interrupt.value:
        case {"action_requests": [*calls]}:
            return calls
        case {"type": "tool_approval", "name": _, "args": _}:
            return [interrupt.value]
    return []


async def _prepare_approval(updater: TaskUpdater, task: Task, interrupt: Interrupt, calls: list[dict]) -> str:
    described = [f"{call['name']} {json.dumps(call['args'], ensure_ascii=False, default=str)}" for call in calls]
    text = f"Approve {' and '.join(described)}?"
    if interrupt.id == _last_asked(task):
        text += ' Reply "approve" alone, or "reject" with any reason in a second part.'

    # The operator would take the form of an earlier question for this one.
    if task.artifacts:
        await updater.add_artifact([Part(text="")], artifact_id=ARTIFACT_ID, name="result")
    return text


async def _prepare_form(updater: TaskUpdater, interrupt: Interrupt) -> str:
    """Publishes an interrupt as LangGraph's Agent Server does, so that the operator applies its rules for replies."""
    form = {"id": interrupt.id, "value": interrupt.value}
    if interrupt.response_schema is not None:
        form["response_schema"] = interrupt.response_schema

    part = Part(data={"struct_value": json.loads(json_text(form))})
    await updater.add_artifact([part], artifact_id=ARTIFACT_ID, name="Interrupt")
    return "The agent asks:"


def _decision(reply: Message) -> dict | None:
    """Returns None for a reply that decides nothing, such as "approve" with a condition in a second part."""
    match [part.text.strip().lower() for part in reply.parts]:
        case ["approve"]:
            return {"type": "approve"}
        case ["reject", *_]:
            return {"type": "reject", "message": message_text(reply)}
    return None


def _last_asked(task: Task) -> str | None:
    """Returns the id of the interrupt in the task's latest question."""
    asked = [m.metadata["interrupt"] for m in task.history if "interrupt" in m.metadata]
    return asked[-1] if asked else None
