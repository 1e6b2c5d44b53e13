# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps a model or a retry from repeating work after a failure.

- A call that has failed doesn't run again with the same arguments, unless it has a mark.
- A lost response fails the task at once, because the model could reword its call.
- No retry begins an unmarked step again, or a step in which work has begun.
- A call that fails after work inside it fails the task, because its caller can't know of that work.
"""

import hashlib
import json
import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from .errors import CHECK_THE_WORK, MARK_IT, TaskEndedError, TaskError, describe_error
from .lost_answers import is_lost_answer
from .reports import json_text, parse_number
from .run import Run, current_run
from .steps import Step, call_title, current_step, enclosing_steps
from .storage import attempts
from .storage.attempts import FailedCall

logger = logging.getLogger(__name__)


def idempotency_key() -> str:
    """Returns 32 hexadecimal digits that identify the running call or node.

    The key is the same when the step runs again after a restart or a retry, and when a call that has failed is made
    again with the same arguments. It differs for each other call, also in a job's retry.
    Inside an AgentTool or a sub-agent without checkpoints no such key exists, and asking for one fails the task.
    """
    step = current_step.get()
    if step is None:
        raise RuntimeError("idempotency_key() works only inside a tool or a node of a running task.")

    run = current_run.get()
    if not step.has_stable_id:
        run.fail(f"There is no idempotency key for {step.title}, because its sub-agent starts over after a restart.")

    # A repeat of what is around the step would give it another key.
    if not (step.is_work or step.mark.read_only):
        note_work(run, step)
    return hashlib.sha256(f"{run.task.id}/{step.key_id or step.id}".encode()).hexdigest()[:32]


def request_digest(tool: str, arguments: Mapping[str, object], key_argument: str | None = None) -> str:
    """Is the same for calls whose arguments differ only in their order, their idempotency key, or as 40 and 40.0 do."""
    compared = {name: value for name, value in arguments.items() if name != key_argument}
    request = json.dumps([tool, json.loads(json_text(compared), parse_float=parse_number)], sort_keys=True)
    return hashlib.sha256(request.encode()).hexdigest()


def admit_call(run: Run, call: Step, tool: str, arguments: Mapping[str, object]) -> None:
    """If the same call has failed in this task, fails the run, or hands an idempotent call that one's key."""
    if not call.is_work:
        return

    call.request = request_digest(tool, arguments, call.mark.key_argument)
    with run.lock:
        failures = [failed for failed in run.failed_calls.values() if failed.request == call.request]
        if failures and not (call.mark.repeatable and all(failed.repeatable for failed in failures)):
            run.fail(_repeat_of(tool))

        # After a restart, the call finds the key that it has already taken over.
        own = [failed for failed in failures if call.id in (failed.heir, failed.id)]
        if candidates := own or [failed for failed in failures if not failed.heir]:
            call.key_id = candidates[0].id
            _store_failure(run, replace(candidates[0], heir=call.id))


def refuse_failed_request(run: Run, tool: str, arguments: Mapping[str, object]) -> None:
    """Fails the run before it asks for the approval of a call that admit_call would refuse."""
    request = request_digest(tool, arguments)
    if any(failed.request == request and not failed.repeatable for failed in list(run.failed_calls.values())):
        run.fail(_repeat_of(tool))


def refuse_retry(run: Run, step: Step) -> None:
    """Fails the run if the step has raised an exception before, and must not begin again."""
    if spent := run.spent_steps.get(step.id):
        cause, work = spent
        run.fail(cause, in_doubt=[work])


def note_work(run: Run, step: Step) -> None:
    """Tells the steps around one that a repeat of theirs would run it twice, also after a question or a restart."""
    for outer in step.around[:-1] if step.is_tool_callback else step.around:
        if not (outer.is_call or outer.has_retries):
            continue

        if not outer.inner_work:
            run.store(partial(attempts.save_inner_work, task_id=run.task.id, step_id=outer.id, title=step.title))
        outer.inner_work.append(step)


def note_model_call(*, has_failed: bool) -> None:
    """A sub-agent can turn its model's error into an answer, which its caller then takes for a reason to ask again."""
    for step in enclosing_steps.get():
        step.has_failed_model = has_failed


def note_result(run: Run, call: Step, *, shows_failure: bool) -> None:
    """Is called before a call's result is reported. It raises if the result must not reach the model."""
    if call.doubt:
        run.fail(call.doubt)

    has_failed = shows_failure or (call.has_failed_model and bool(_work_inside(run, call)))
    if has_failed and not (call.has_asked or call.was_refused):
        _note_failed_call(run, call, "")


def note_error(run: Run, step: Step, error: BaseException) -> None:
    """Is called for a step's exception, also if the framework or a handler turns that into a result."""
    is_signal = step.has_asked or step.has_signaled or isinstance(error, GeneratorExit | TaskError | TaskEndedError)
    if is_signal or step.was_refused:
        return

    if step.lost_by is None and is_lost_answer(error):
        step.lost_by = error
    if step.doubt:
        if not (run.failure or run.has_ended):  # a handler may keep the error from the log
            logger.error("Task %s has lost a response in %s", run.task.id, step.title, exc_info=error)
        run.fail_later(step.doubt, in_doubt=[step.title])

    cause = ": " + describe_error(error).removesuffix(".")
    if step.is_call:
        _note_failed_call(run, step, cause)
    elif work := step.title if step.is_work else _work_inside(run, step):
        remedy = MARK_IT if step.is_work else CHECK_THE_WORK
        refusal = f"The agent has failed in {step.title}{cause}. A retry would repeat {work}. {remedy}"
        run.spent_steps[step.id] = (refusal, work)


def _note_failed_call(run: Run, call: Step, cause: str) -> None:
    if work := _work_inside(run, call):
        run.fail_later(f"After {work}, {call.title} has failed{cause}. {CHECK_THE_WORK}")
    elif call.request and not call.has_failed and not call.doubt:
        call.has_failed = True
        _store_failure(run, FailedCall(call.key_id or call.id, call.request, call.mark.repeatable))


def _work_inside(run: Run, step: Step) -> str:
    """Names what a repeat would run twice. An idempotent call that has failed would keep its key, and doesn't count."""
    titles = (inner.title for inner in step.inner_work if not (inner.mark.repeatable and inner.has_failed))
    return run.earlier_inner_work.get(step.id) or next(titles, "")


def _store_failure(run: Run, failed: FailedCall) -> None:
    run.failed_calls[failed.id] = failed
    run.store(partial(attempts.save_failed_call, task_id=run.task.id, call=failed))


def _repeat_of(tool: str) -> str:
    return f"The agent would repeat {call_title(tool)} that has failed, and may have done its work. {MARK_IT}"
