# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the tool of a model's call, and reports what ADK's own events don't show about it."""

from collections.abc import Awaitable, Callable
from typing import Any

from a2a.types import Task
from google.adk.agents.readonly_context import ReadonlyContext
from google.adk.tools import BaseTool, ToolContext

from ..outages import UNREACHABLE, when_reachable
from ..reports import UNSENT_KEY, call_part, tool_reports, unsent_part
from ..running import forget, record_beginning
from ..steps import Step
from ..storage.gate import wait
from .attempt import Attempt, outer_step_id
from .declaration import only_directs_work
from .mcp_tools import is_mcp_tool
from .session import call_step_id, gated_name, held_call_id, open_calls

# With these words, ADK 2.18 makes a result of an MCP tool's exception.
_MCP_ERRORS = ("MCP tool execution failed", "Unexpected error during MCP tool execution")


async def run_tool(
    attempt: Attempt, step: Step, tool: BaseTool, context: ToolContext, run: Callable[[], Awaitable[Any]]
) -> Any:
    if not is_mcp_tool(tool):
        return await run()

    record = _Record(attempt, step, hidden_id(attempt, context) or context.function_call_id or "", tool.name)
    purpose = f"reach the MCP server for {step.title}"
    return await when_reachable(attempt.run, purpose, run, is_error=_is_mcp_error, record=record)


async def prepare_repeat(attempt: Attempt, step: Step, tool: BaseTool, call_id: str) -> None:
    """Makes the history true again before a call that an earlier process has left open runs."""
    run = attempt.run
    if run.is_resumed and step.id in attempt.unfinished and _is_withdrawn(run.task, call_id, tool.name):
        await wait(run.report([call_part({"id": call_id, "name": tool.name}, read_only=step.mark.read_only)]))
    if step.id not in run.earlier_steps:
        return

    # An AgentTool starts from the beginning, so it would also repeat the steps that have ended.
    inner = [run.earlier_steps.pop(key) for key in list(run.earlier_steps) if key.startswith(f"{step.id}/")]
    if unsafe := [entry.title for entry in inner if not entry.repeatable]:
        run.fail_as_interrupted([f"{step.title}, after {unsafe[-1]}"])

    # This report stands for the interrupted run. It has no id, because the next result must not close it.
    if step.mark.repeatable and not only_directs_work(tool):
        await wait(run.report([call_part({"id": "", "name": tool.name}, read_only=step.mark.read_only)]))


async def withdraw_approved_calls(attempt: Attempt, context: ReadonlyContext) -> None:
    """Reports the calls that an agent can't start without its tools. An approved call would count as begun."""
    events = [event for event in context.session.events if event.invocation_id == context.invocation_id]
    own = [event for event in events if event.author == context.agent_name]
    gated = {held_call_id(call) for event in own for call in event.get_function_calls() if gated_name(call)}

    for call in open_calls(events):
        if call.id in gated and call_step_id(events, call) not in attempt.run.earlier_steps:
            await wait(attempt.run.report([unsent_part(call.id or "", call.name or "", UNREACHABLE)]))


def hidden_id(attempt: Attempt, context: ToolContext) -> str | None:
    """Returns the id of a call's reports, or None if the task's session reports the call."""
    is_node = is_tool_node(context)
    own_id = context.node_path if is_node else context.function_call_id  # a node's is random at each start

    if attempt.is_nested(context.session.id):
        return f"{outer_step_id.get()}/{own_id}"
    return own_id if is_node else None


def is_tool_node(context: ToolContext) -> bool:
    """No model has made the call of a tool node."""
    calls = (call for event in reversed(context.session.events) for call in event.get_function_calls())
    return not any(call.id == context.function_call_id for call in calls)


def error_of(result: Any) -> str:
    return str(result.get("error")) if isinstance(result, dict) else ""


def _is_withdrawn(task: Task, call_id: str, name: str) -> bool:
    kinds = [kind for kind, report in tool_reports(task) if (report.get("id"), report.get("name")) == (call_id, name)]
    return kinds[-1:] == [UNSENT_KEY]


def _is_mcp_error(result: Any) -> bool:
    return error_of(result).startswith(_MCP_ERRORS)


class _Record:
    """A call is both in the table of steps and in the history. A crash between the two writes leaves it unbegun."""

    def __init__(self, attempt: Attempt, step: Step, call_id: str, name: str) -> None:
        self._run = attempt.run
        self._step = step
        self._id = call_id
        self._name = name

    async def withdraw(self) -> None:
        await wait(forget(self._run, self._step))
        await wait(self._run.report([unsent_part(self._id, self._name, UNREACHABLE)]))

    async def renew(self) -> None:
        part = call_part({"id": self._id, "name": self._name}, read_only=self._step.mark.read_only)
        await wait(self._run.report([part]))
        await wait(record_beginning(self._run, self._step))
