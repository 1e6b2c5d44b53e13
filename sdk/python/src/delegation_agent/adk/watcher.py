# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Watches the model responses and the results of all of an app's agents.

ADK 2.17 reports the calls in its session. The plugin adds the hidden ones: those inside an AgentTool, whose session is
discarded, and those of a workflow's tool nodes.
"""

import json
import logging
import re
from typing import Any

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext
from google.adk.agents.callback_context import CallbackContext
from google.adk.agents.invocation_context import LlmCallsLimitExceededError
from google.adk.models import LlmRequest, LlmResponse
from google.adk.plugins import BasePlugin
from google.adk.tools import BaseTool, ToolContext
from google.adk.tools.agent_tool import AgentTool
from google.genai.types import BlockedReason, FinishReason

from ..errors import NO_LONGER_ASKED, TaskError
from ..marks import mark_of
from ..outcomes import shows_failure
from ..repeats import admit_call, note_error, note_model_call, note_result
from ..reports import call_part, unsent_part
from ..running import pause
from ..steps import Step, current_step
from ..storage.gate import wait
from .attempt import Attempt, as_json, current_attempt, outer_step_id
from .calls import error_of, hidden_id, is_tool_node
from .replaced import note_agent
from .session import REMOTE_TASK, gated_name, held_call_id, move_input_before_work

AT_CALL_LIMIT = "The agent stopped at its limit of model calls. Look for a loop, or raise max_llm_calls."

# These are ADK's words.
_PLACEHOLDER = {"error": "This tool call requires confirmation, please approve or reject."}
_REJECTED = {"error": "This tool call is rejected."}
_SUB_AGENT_ERROR = "Error running sub-agent: "

# The OpenAPI tools of ADK 2.18 make this result of a timeout or a 5xx, and no hook gets the response.
_LOST_API_RESPONSE = re.compile(
    r"Tool \S+ execution failed\. .*? Execution Error: (Request timed out|Status Code: 5\d\d)"
)

logger = logging.getLogger(__name__)


class CallWatcher(BasePlugin):
    """Must be the first plugin, because ADK skips the later ones once a plugin returns a value."""

    async def before_agent_callback(self, *, agent: BaseAgent, callback_context: CallbackContext) -> None:
        note_agent(current_attempt.get(), agent, callback_context.get_invocation_context())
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

        note_model_call(has_failed=bool(llm_response.error_code))
        if usage and usage.total_token_count:
            prompt = usage.prompt_token_count or 0
            run.count_tokens(prompt, usage.total_token_count - prompt)  # only the total includes Gemini's thoughts
        else:
            run.note_uncounted_tokens()

    async def on_model_error_callback(
        self, *, callback_context: CallbackContext, llm_request: LlmRequest, error: Exception
    ) -> None:
        note_model_call(has_failed=True)

    async def before_tool_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext
    ) -> dict[str, Any] | None:
        attempt = current_attempt.get()
        if isinstance(tool, AgentTool) and not tool.include_plugins:
            attempt.run.fail(f"The AgentTool {tool.name} would hide its calls. Remove its include_plugins=False.")

        call_id = hidden_id(attempt, tool_context)
        try:
            admit_call(attempt.run, _call(), tool.name, tool_args)
            rejection = await _apply_decision(attempt, tool, tool_args, tool_context)
        except TaskError as error:
            # A hidden call has no report yet, and its id may be that of an earlier attempt, which has run.
            if not call_id:
                withdrawal = unsent_part(tool_context.function_call_id or "", tool.name, str(error))
                await wait(attempt.run.report([withdrawal]))
            raise

        if call_id:
            attempt.hidden[call_id] = tool.name
            report = {"id": call_id, "name": tool.name, "args": tool_args}
            await wait(attempt.run.report([call_part(report, read_only=mark_of(tool).read_only)]))
        return rejection

    async def on_tool_error_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext, error: Exception
    ) -> None:
        """Another callback may turn the error into a result, which must not happen to ours."""
        if isinstance(error, TaskError):
            raise error
        note_error(current_attempt.get().run, _call(), error)

    async def after_tool_callback(
        self, *, tool: BaseTool, tool_args: dict[str, Any], tool_context: ToolContext, result: Any
    ) -> dict[str, Any] | None:
        attempt = current_attempt.get()
        call = _call()
        if lost := _LOST_API_RESPONSE.match(error_of(result)):
            call.lost_by = TaskError(lost[1])

        # ADK 2.18 presents the exception of a single-turn sub-agent as its answer, and the text can quote a secret.
        has_sub_agent_failed = isinstance(tool, AgentTool) and str(result).startswith(_SUB_AGENT_ERROR)
        if has_sub_agent_failed:
            logger.error("%s", result)

        actions = tool_context.actions
        call.has_asked = bool(actions.requested_tool_confirmations or actions.requested_auth_configs)
        note_result(attempt.run, call, shows_failure=has_sub_agent_failed or shows_failure(result))

        decision = tool_context.tool_confirmation
        if decision and not decision.confirmed and decision.hint and isinstance(result, dict):
            result["reason"] = decision.hint

        if is_tool_node(tool_context):
            await attempt.report_result(hidden_id(attempt, tool_context) or "", result)

        return {"error": "The sub-agent has failed (see the agent's log)."} if has_sub_agent_failed else None

    async def on_event_callback(self, *, invocation_context: InvocationContext, event: Event) -> None:
        """Runs before the event is stored, and before any call in it starts."""
        attempt = current_attempt.get()
        if cause := _abnormal_stop(event):
            attempt.run.fail(cause)

        _drop_relayed_copies(event)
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


async def _apply_decision(
    attempt: Attempt, tool: BaseTool, arguments: dict[str, Any], context: ToolContext
) -> dict[str, Any] | None:
    """Returns the result of a rejected call. ADK would run it unless the tool still has require_confirmation."""
    decision = context.tool_confirmation
    if decision is None:
        return None

    if attempt.run.follows_restart and _was_gated(tool, context):
        if not await tool.check_require_confirmation(arguments, context):
            attempt.run.fail(f"{NO_LONGER_ASKED} The call of {tool.name} hasn't run.")

    _call().was_refused = not decision.confirmed
    return None if decision.confirmed else dict(_REJECTED)


def _was_gated(tool: BaseTool, context: ToolContext) -> bool:
    """The question for a tool node names no call, but is in an event of that node."""
    is_node = is_tool_node(context)

    for event in reversed(context.session.events):
        for question in event.get_function_calls():
            is_for_node = event.long_running_tool_ids and event.node_info.path == context.node_path
            if is_for_node if is_node else held_call_id(question) == context.function_call_id:
                return gated_name(question) == tool.name
    return False


async def _report_nested_event(attempt: Attempt, event: Event) -> None:
    if event.long_running_tool_ids:
        attempt.run.fail(
            f"{event.author} needs a reply, which ADK can't ask for inside an AgentTool. "
            "Move that agent to sub_agents, with mode='single_turn'."
        )

    for result in event.get_function_responses():
        await attempt.report_result(f"{outer_step_id.get()}/{result.id}", result.response)


def _drop_relayed_copies(event: Event) -> None:
    """A RemoteA2aAgent of ADK 2.18 relays progress as thoughts, among them a question that already has its reply."""
    if not (event.content and event.long_running_tool_ids and REMOTE_TASK in (event.custom_metadata or {})):
        return

    parts = event.content.parts or []
    if all(part.thought for part in parts):
        event.content.parts = [part for part in parts if not part.function_call]
        event.long_running_tool_ids = None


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
