# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Watches the calls and the model responses of all of an app's agents. It is a part of resume_adk.py.

ADK 2.17 reports the calls in its session. The plugin adds the hidden ones: those inside an AgentTool, whose session is
discarded, and those of a workflow's tool nodes. It also stops a run that would repeat work, or skip it.
"""

import inspect
import json
import logging
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, NoReturn

from a2a.server.tasks import TaskUpdater
from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext, LlmAgent, LoopAgent, ParallelAgent, SequentialAgent
from google.adk.agents.callback_context import CallbackContext
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.apps import App
from google.adk.plugins import BasePlugin
from google.adk.tools import BaseTool, FunctionTool, LongRunningFunctionTool, ToolContext
from google.adk.tools.agent_tool import AgentTool
from google.genai.types import BlockedReason, FinishReason
from pydantic_core import to_json

from resume import CallInDoubtError, is_safe_to_repeat, report_part
from resume_adk_session import move_input_before_work

AGENT_TYPES = (LlmAgent, SequentialAgent, ParallelAgent, LoopAgent)  # these have no code of their own
STEPS = ("transfer_to_agent", "exit_loop", "set_model_response", "finish_task")  # ADK's tools without a side effect
PLACEHOLDER = {"error": "This tool call requires confirmation, please approve or reject."}  # in ADK's words
AT_CALL_LIMIT = "The agent stopped at its limit of model calls. Look for a loop, or raise max_llm_calls."

logger = logging.getLogger(__name__)


@dataclass
class Run:
    """One attempt to handle a message."""

    updater: TaskUpdater
    earlier_reports: list[tuple[str, dict]]  # of the task's hidden calls, before this run
    interrupted: dict[str, str] = field(default_factory=dict)  # the session's calls that a crash left open, by id
    hidden: dict[str, str] = field(default_factory=dict)  # this run's hidden calls that have no result yet, by id
    failure: str | None = None

    def fail(self, cause: str) -> NoReturn:
        """Keeps the cause, because ADK wraps a plugin's exception, and may hand it to a supervisor as a result."""
        self.failure = self.failure or cause
        raise RuntimeError(self.failure)

    async def report(self, kind: str, report: dict) -> None:
        await self.updater.start_work(self.updater.new_agent_message([report_part(kind, report)]))

    async def report_result(self, call_id: str, result: Any) -> None:
        if name := self.hidden.pop(call_id, None):
            await self.report("tool_result", {"id": call_id, "name": name, "response": as_json(result)})


current_run: ContextVar[Run] = ContextVar("current_run")
_outer_call_id: ContextVar[str] = ContextVar("outer_call_id")  # inside an AgentTool, the id of the outermost call


def as_json(value: Any) -> str:
    """Accepts whatever a tool may return, such as a date, a Decimal, a Pydantic model, a dataclass or NaN."""
    return to_json(value, bytes_mode="base64", inf_nan_mode="null", fallback=str).decode()


class CallWatcher(BasePlugin):
    """Must be the first plugin, because ADK skips the later ones once a plugin returns a value."""

    async def before_agent_callback(self, *, agent: BaseAgent, callback_context: CallbackContext) -> None:
        move_input_before_work(callback_context.session.events, callback_context.invocation_id)

    async def before_tool_callback(self, *, tool: BaseTool, tool_args: dict, tool_context: ToolContext) -> None:
        run = current_run.get()
        if run.failure:
            run.fail(run.failure)
        if isinstance(tool, AgentTool) and not tool.include_plugins:
            run.fail(f"The AgentTool {tool.name} would hide its calls. Remove its include_plugins=False.")

        call_id = _call_id(tool_context)
        is_nested = _is_nested(tool_context.session.id)
        if not is_nested:
            _outer_call_id.set(call_id)
            await _check_repetition(run, tool, call_id)

        if is_nested or _is_tool_node(tool_context):
            run.hidden[call_id] = tool.name
            call = {"id": call_id, "name": tool.name, "args": json.loads(as_json(tool_args))}
            await run.report("tool_call", {**call, "within": _outer_call_id.get(), "repeatable": _is_repeatable(tool)})

    async def after_tool_callback(
        self, *, tool: BaseTool, tool_args: dict, tool_context: ToolContext, result: Any
    ) -> dict | None:
        if _is_tool_node(tool_context):
            await current_run.get().report_result(_call_id(tool_context), result)

        # ADK 2.17 presents the exception of a single-turn sub-agent as its answer, and the text can quote a secret.
        if isinstance(tool, AgentTool) and str(result).startswith("Error running sub-agent: "):
            logger.error("%s", result)
            return {"error": "The sub-agent has failed (see the agent's log)."}
        return None

    async def on_event_callback(self, *, invocation_context: InvocationContext, event: Event) -> None:
        """Runs before the event is stored, and before any call in it starts."""
        run = current_run.get()
        if cause := _abnormal_stop(event):
            run.fail(cause)

        for result in event.get_function_responses():
            result.response = json.loads(as_json(result.response))

        if _is_nested(invocation_context.session.id):
            await _report_nested_event(run, event)
        elif event.long_running_tool_ids:  # a tool node that asks has no result, and starts again after the reply
            await run.report_result(event.node_info.path, PLACEHOLDER)


async def _report_nested_event(run: Run, event: Event) -> None:
    if event.long_running_tool_ids:
        run.fail(
            f"{event.author} needs a reply, which ADK can't ask for inside an AgentTool. "
            "Move that agent to sub_agents, with mode='single_turn'."
        )

    for result in event.get_function_responses():
        await run.report_result(f"{_outer_call_id.get()}/{result.id}", result.response)


def _abnormal_stop(event: Event) -> str | None:
    """ADK 2.17 takes half an answer as a result, and runs the calls in it."""
    if event.finish_reason == FinishReason.MAX_TOKENS:
        return "The model stopped at its token limit. Raise the limit, or ask for less."
    if event.finish_reason not in (None, FinishReason.STOP):
        return f"The model stopped early, with the reason {event.finish_reason.name}. Check the request."
    if event.error_code in BlockedReason.__members__:
        return f"The model refused the request, with the reason {event.error_code}. Check the request."
    if event.error_code == LlmCallsLimitExceededError.__name__:
        return AT_CALL_LIMIT
    return None


def _is_nested(session_id: str) -> bool:
    return session_id != current_run.get().updater.context_id


def _is_tool_node(context: ToolContext) -> bool:
    """No model has made the call of a tool node."""
    calls = (call for event in reversed(context.session.events) for call in event.get_function_calls())
    return not any(call.id == context.function_call_id for call in calls)


def _call_id(context: ToolContext) -> str:
    own_id = context.function_call_id
    if own_id is None or _is_tool_node(context):  # a tool node gets a random id each time that it starts
        own_id = context.node_path

    return f"{_outer_call_id.get()}/{own_id}" if _is_nested(context.session.id) else own_id


async def _check_repetition(run: Run, tool: BaseTool, call_id: str) -> None:
    """Fails the run if a call would repeat work that isn't marked as safe to repeat."""
    own_reports = [report for _, report in run.earlier_reports if report.get("id") == call_id]
    has_node_run = bool(own_reports) and own_reports[-1].get("response") != as_json(PLACEHOLDER)
    is_repetition = has_node_run or tool.name in run.interrupted.values()
    if not is_repetition:
        return

    if not _is_repeatable(tool):
        run.fail(str(CallInDoubtError([tool.name])))

    # An AgentTool starts from the beginning, so it would also repeat the calls that have returned.
    inner_calls = [report for _, report in run.earlier_reports if report.get("within") == call_id]
    if unsafe := [call["name"] for call in inner_calls if not call["repeatable"]]:
        run.fail(
            f"The agent restarted during a call of {tool.name}, "
            f"which had called {unsafe[-1]}, a tool that isn't marked as safe to repeat"
        )

    # This report stands for the interrupted run. It has no id, because the next result must not close it.
    was_interrupted = run.interrupted.pop(call_id, None)
    only_directs_work = isinstance(tool, AgentTool) or _is_step(tool)
    if was_interrupted and not only_directs_work:
        await run.report("tool_call", {"id": "", "name": tool.name})


def _is_repeatable(tool: BaseTool) -> bool:
    if is_safe_to_repeat(tool) or is_safe_to_repeat(getattr(tool, "func", None)):
        return True
    if isinstance(tool, AgentTool):  # its calls count one by one, unless it is a remote or a custom agent
        return _is_built_in(tool.agent)
    return _is_step(tool)


def _is_step(tool: BaseTool) -> bool:
    """Checks the module too, because your own tool may have the name of one of ADK's."""
    return tool.name in STEPS and getattr(tool, "func", tool).__module__.startswith("google.adk.")


def _is_built_in(agent: BaseAgent) -> bool:
    return type(agent) in AGENT_TYPES and all(map(_is_built_in, agent.sub_agents))


def reports_all_work(app: App) -> bool:
    """Returns True only if the app is certain to do all of its work in tool calls, which AppExecutor reports first.

    That holds for ADK's own agents whose tools are functions or such agents. A workflow's functions, custom and remote
    agents, plugins, callbacks, toolsets, code executors and the model's built-in tools can all work without a report.
    """
    return not app.plugins and _works_only_in_tools(app.root_agent)


def _works_only_in_tools(agent: Any) -> bool:
    if type(agent) not in AGENT_TYPES:
        return False

    has_callback = any(value for name, value in agent if name.endswith("_callback"))
    if has_callback or not all(map(_works_only_in_tools, agent.sub_agents)):
        return False
    if type(agent) is not LlmAgent:
        return True

    instruction_providers = filter(callable, [agent.instruction, agent.global_instruction])
    built_in_tools = agent.generate_content_config and agent.generate_content_config.tools
    if any([agent.code_executor, built_in_tools, *instruction_providers]):
        return False

    return all(map(_is_reported, agent.tools))


def _is_reported(tool: Any) -> bool:
    if isinstance(tool, AgentTool):
        return _works_only_in_tools(tool.agent)
    return inspect.isroutine(tool) or type(tool) in (FunctionTool, LongRunningFunctionTool)
