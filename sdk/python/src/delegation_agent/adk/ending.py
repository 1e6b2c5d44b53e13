# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Decides whether a run that has stopped asks, fails or has finished its task, and what its answer is."""

from google.adk import Event
from google.genai import types

from .attempt import Attempt, as_json
from .conversion import ASKS
from .session import REMOTE_TASK, is_message, open_calls, open_questions


def ending(attempt: Attempt, invocation: list[Event], stored: list[Event]) -> Event | None:
    """Returns the question or the result, unless ADK's last event is just that. Fails a run that has left work open.

    `stored` has those events of the invocation that the latest message has caused.
    """
    run = attempt.run
    run.check()

    # ADK 2.17 skips an interrupted node that has yielded anything.
    if skipped := [step.title for step in run.earlier_steps.values() if step.open]:
        run.fail(
            f"The agent restarted during {min(skipped)}, which ADK hasn't resumed. Check its work.", in_doubt=skipped
        )

    # Parallel agents can each have a question. ADK 2.17 shows only the last, and applies a reply to only one agent.
    if questions := open_questions(invocation):
        asked = [event.long_running_tool_ids for event in stored if event.long_running_tool_ids]
        return None if asked[-1:] == [questions[-1].long_running_tool_ids] else questions[-1]

    if agent := _unanswered_remote_agent(invocation):
        run.fail(f"ADK hasn't passed the reply on to the remote agent {agent}. Send the job to that agent directly.")

    answer = next(filter(_is_answer, reversed(stored)), None)
    unfinished = {call.id: call.name or "" for call in open_calls(invocation)} | attempt.hidden

    # A sub-agent with mode="task" asks in words, while the call that has started it stays open.
    if answer and is_message(answer) and answer.isolation_scope in unfinished:
        return Event(author=answer.author, content=answer.content, custom_metadata={ASKS: True})
    if unfinished:
        names = " and ".join(sorted(set(unfinished.values())))
        run.fail(f"The agent stopped without the result of {names}. Check whether that work was done.")

    if answer is None:
        return None

    # ADK 2.17 takes the last content as the result, even that of exit_loop, and drops the output of a node.
    answers = _parallel_answers(invocation)
    is_last = answer is next((event for event in reversed(stored) if event.content), None)
    if len(answers) == 1 and is_last and is_message(answer) and not run.is_resumed:
        return None
    return Event(author=answer.author, content=_content(answers))


def _unanswered_remote_agent(invocation: list[Event]) -> str | None:
    """Names a RemoteA2aAgent whose task has sent nothing since its question. In a workflow, ADK 2.18 just goes on."""
    waiting: dict[str, str] = {}
    for event in invocation:
        if task_id := (event.custom_metadata or {}).get(REMOTE_TASK):
            waiting.pop(task_id, None)
            if event.long_running_tool_ids:
                waiting[task_id] = event.author

    return min(waiting.values(), default=None)


def _parallel_answers(invocation: list[Event]) -> list[Event]:
    """Returns the last answer, and that of each branch that has run beside it, and that no later step has merged."""
    answers: list[Event] = []
    later_branches: set[str] = set()

    for event in filter(_is_answer, reversed(invocation)):
        branch = f"{event.branch}." if event.branch else ""
        if not any(branch.startswith(later) or later.startswith(branch) for later in later_branches):
            answers.insert(0, event)
        later_branches.add(branch)

    return answers


def _content(answers: list[Event]) -> types.Content:
    parts: list[types.Part] = []
    for answer in answers:
        if parts:
            parts.append(types.Part(text="\n\n"))

        if answer.output is not None:
            parts.append(types.Part(text=answer.output if isinstance(answer.output, str) else as_json(answer.output)))
        elif answer.content:
            parts += answer.content.parts or []

    return types.Content(role="model", parts=parts)


def _is_answer(event: Event) -> bool:
    return is_message(event) or event.output is not None
