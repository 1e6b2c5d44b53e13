# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Watches the model responses and the results of all of an app's agents.

ADK 2.17 reports the calls in its session. The plugin adds the hidden ones: those inside an AgentTool, whose session is
discarded, and those of a workflow's tool nodes.
"""

import json
import logging
from typing import Any

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext
from google.adk.agents.callback_context import CallbackContext
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.models import LlmRequest, LlmResponse
from google.adk.plugins import BasePlugin
from google.adk.tools import BaseTool, ToolContext
from google.adk.tools.agent_tool import AgentTool
from google.adk.tools.mcp_tool import McpTool
from google.genai.types import BlockedReason, FinishReason

from ..marks import mark_of
from ..mcp_calls import require_server
from ..reports import call_part
from ..steps import Step, current_step, pause
from ..storage.gate import wait
from .attempt import Attempt, as_json, current_attempt, outer_step_id
from .session import move_input_before_work

AT_CALL_LIMIT = "The agent stopped at its limit of model calls. Look for a loop, or raise max_llm_calls."

# These are ADK's words.
_PLACEHOLDER = {"error": "This tool call requires confirmation, please approve or reject."}
_MCP_ERRORS = ("MCP tool execution failed", "Unexpected error during MCP tool execution")

logger = logging.getLogger(__name__)


class CallWatcher(BasePlugin):
    """Must be the first plugin, because ADK skips the later ones once a plugin returns a value."""

    async def before_agent_callback(self, *, agent: BaseAgent, callback_context: CallbackContext) -> None:
        move_input_before_work(callback_context.session.events, callback_context.invocation_id)

    async def before_model_callback(self, *, callback_context: CallbackContext, llm_request: LlmRequest) -> None:
        attempt = current_attempt.get()
        await pause(attempt.run)
        attempt.run.check_model_call()

        # ADK reports a call before it looks up the tool.
        for name, tool in llm_request.tools_dict.items():
            attempt.marks[callback_context.agent_name, name] = mark_of(tool)

    async def after_model_callback(self, *, callback_context: CallbackContext, llm_response: LlmResponse) -> None:
        run = current_attempt.get().run
        usage = llm_response.usage_metadata
        if llm_response.partial:
            return

        if usage and usage.total_token_count:
            prompt = usage.prompt_token_count or 0
            run.count_tokens(prompt, usage.total_token_count - prompt)  # only the total includes Gemini's thoughts
        else:
            run.note_uncounted_tokens()

    async def before_tool_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext
    ) -> None:
        attempt = current_attempt.get()
        if isinstance(tool, AgentTool) and not tool.include_plugins:
            attempt.run.fail(f"The AgentTool {tool.name} would hide its calls. Remove its include_plugins=False.")

        if report_id := _hidden_id(attempt, tool_context):
            attempt.hidden[report_id] = tool.name
            report = {"id": report_id, "name": tool.name, "args": tool_args}
            await wait(attempt.run.report([call_part(report, read_only=mark_of(tool).read_only)]))

    async def on_tool_error_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext, error: Exception
    ) -> None:
        _call().note_error(error)  # another callback may turn it into a result

    async def after_tool_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext, result: Any
    ) -> dict[str, Any] | None:
        attempt = current_attempt.get()
        if doubt := _call().doubt:
            attempt.run.fail(doubt)
        if isinstance(tool, McpTool) and _error_of(result).startswith(_MCP_ERRORS):
            require_server(attempt.run, _call())

        decision = tool_context.tool_confirmation
        if decision and not decision.confirmed and decision.hint and isinstance(result, dict):
            result["reason"] = decision.hint

        if _is_tool_node(tool_context):
            await attempt.report_result(_hidden_id(attempt, tool_context) or "", result)

        # ADK 2.17 presents the exception of a single-turn sub-agent as its answer, and the text can quote a secret.
        if isinstance(tool, AgentTool) and str(result).startswith("Error running sub-agent: "):
            logger.error("%s", result)
            return {"error": "The sub-agent has failed (see the agent's log)."}
        return None

    async def on_event_callback(self, *, invocation_context: InvocationContext, event: Event) -> None:
        """Runs before the event is stored, and before any call in it starts."""
        attempt = current_attempt.get()
        if cause := _abnormal_stop(event):
            attempt.run.fail(cause)

        for result in event.get_function_responses():
            result.response = json.loads(as_json(result.response))

        if attempt.is_nested(invocation_context.session.id):
            await _report_nested_event(attempt, event)
        elif event.long_running_tool_ids:  # a tool node that asks has no result, and starts again after the reply
            await attempt.report_result(event.node_info.path, _PLACEHOLDER)


def _call() -> Step:
    call = current_step.get()
    assert call is not None  # the hooks run each tool and its callbacks as a step
    return call


def _error_of(result: Any) -> str:
    return str(result.get("error")) if isinstance(result, dict) else ""


async def _report_nested_event(attempt: Attempt, event: Event) -> None:
    if event.long_running_tool_ids:
        attempt.run.fail(
            f"{event.author} needs a reply, which ADK can't ask for inside an AgentTool. "
            "Move that agent to sub_agents, with mode='single_turn'."
        )

    for result in event.get_function_responses():
        await attempt.report_result(f"{outer_step_id.get()}/{result.id}", result.response)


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


def _hidden_id(attempt: Attempt, context: ToolContext) -> str | None:
    """Returns the id of a call's reports, or None if the task's session reports the call."""
    is_tool_node = _is_tool_node(context)
    own_id = context.node_path if is_tool_node else context.function_call_id  # a node's is random at each start

    if attempt.is_nested(context.session.id):
        return f"{outer_step_id.get()}/{own_id}"
    return own_id if is_tool_node else None


def _is_tool_node(context: ToolContext) -> bool:
    """No model has made the call of a tool node."""
    calls = (call for event in reversed(context.session.events) for call in event.get_function_calls())
    return not any(call.id == context.function_call_id for call in calls)
