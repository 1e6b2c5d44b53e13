# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Has all patches of ADK, which importing it installs. They run the user's code as steps.

A plugin isn't enough: it sees neither a workflow's functions, nor other callbacks, nor the end of every call.
"""

import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from functools import partial
from typing import Any

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext, LlmAgent
from google.adk.agents.context import Context
from google.adk.flows.llm_flows.tools import _caller
from google.adk.plugins import BasePlugin
from google.adk.tools import BaseTool
from google.adk.tools.base_toolset import BaseToolset
from google.adk.utils._callback_pipeline import _invoke_callback
from google.adk.workflow import BaseNode
from google.adk.workflow._errors import NodeInterruptedError

from ..errors import interruption
from ..marks import Mark, mark_of
from ..patches import original, patch
from ..reports import call_part
from ..steps import Step, pause, recorded
from ..storage.gate import wait
from .attempt import Attempt, current_attempt, outer_step_id
from .declaration import only_directs_work
from .identity import agent_step, call_step, callback_step, node_step
from .toolset import describe_toolset

type Events = AsyncGenerator[Event]

# A before_agent_callback is missing because it makes its whole agent a step. See agent_step.
_AGENT_CALLBACKS: dict[type[BaseAgent], list[str]] = {
    BaseAgent: ["after_agent"],
    LlmAgent: ["before_model", "after_model", "on_model_error", "before_tool", "after_tool", "on_tool_error"],
}


@patch(_caller, "_execute_single_prepared_call")
async def _call_tool(
    execute: Callable[..., Awaitable[Event | None]],
    invocation: InvocationContext,
    call: Any,
    *args: Any,
    **options: Any,
) -> Event | None:
    attempt = current_attempt.get(None)
    if attempt is None:
        return await execute(invocation, call, *args, **options)

    step = call_step(attempt, invocation, call.function_call, call.tool)
    is_nested = attempt.is_nested(invocation.session.id)
    await pause(attempt.run)

    is_inherited = attempt.run.is_inherited and call.tool.name in attempt.unfinished.values()
    if not is_nested:
        outer_step_id.set(step.id)
        await _prepare_repeat(attempt, step, call.tool, is_inherited)

    async with recorded(attempt.run, step, inherited=is_inherited):
        result = await execute(invocation, call, *args, **options)

        actions = call.tool_context.actions
        step.has_asked = bool(actions.requested_tool_confirmations or actions.requested_auth_configs)
        return result


@patch(BaseNode, "run")
def _run_node(run: Callable[..., Events], node: BaseNode, *, ctx: Context, node_input: Any) -> Events:
    events = run(node, ctx=ctx, node_input=node_input)
    attempt = current_attempt.get(None)
    step = attempt and node_step(attempt, node, ctx)
    return _leaving_a_trace(_as_step(attempt, step, events)) if attempt and step else events


@patch(BaseAgent, "run_async")
def _run_agent(run: Callable[..., Events], agent: BaseAgent, parent_context: InvocationContext) -> Events:
    events = run(agent, parent_context)
    attempt = current_attempt.get(None)
    step = attempt and agent_step(attempt, agent, parent_context)
    return _as_step(attempt, step, events) if attempt and step else events


@patch(BaseToolset, "get_tools_with_prefix")
async def _load_tools(
    load: Callable[..., Awaitable[list[BaseTool]]], toolset: BaseToolset, *args: Any, **options: Any
) -> list[BaseTool]:
    """ADK 2.17 logs the error of a toolset, and lets the model go on without its tools."""
    attempt = current_attempt.get(None)
    if attempt is None:
        return await load(toolset, *args, **options)

    try:
        tools = await load(toolset, *args, **options)
    except Exception:
        attempt.run.fail_later(f"The agent can't load the tools of {describe_toolset(toolset)} (see the agent's log)")
        raise

    configured = toolset.tool_filter if isinstance(toolset.tool_filter, list) else []
    prefix = f"{toolset.tool_name_prefix}_" if toolset.tool_name_prefix else ""
    if missing := set(configured) - {tool.name.removeprefix(prefix) for tool in tools}:
        source = describe_toolset(toolset)
        attempt.run.fail_later(f"The agent's tool_filter names {min(missing)}, which {source} lacks. Check both.")
    return tools


def guard_plugin(plugin: BasePlugin) -> None:
    """Runs the callbacks of a user's plugin as steps. Those of ADK's own plugins are harmless."""
    if type(plugin).__module__.startswith("google.adk."):
        return

    for name, default in vars(BasePlugin).items():
        method = getattr(type(plugin), name, None)
        if name.endswith("_callback") and method and method is not default:
            mark = mark_of(plugin if mark_of(plugin).repeatable else method)
            title = f"the plugin {plugin.name}"
            setattr(plugin, name, partial(_run_callback, partial(method, plugin), name, title, mark))


async def _prepare_repeat(attempt: Attempt, step: Step, tool: BaseTool, is_inherited: bool) -> None:
    run = attempt.run
    if not (is_inherited or step.id in run.earlier_steps):
        return

    # An AgentTool starts from the beginning, so it would also repeat the steps that have ended.
    inner = [run.earlier_steps.pop(key) for key in list(run.earlier_steps) if key.startswith(f"{step.id}/")]
    if unsafe := [entry.title for entry in inner if not entry.repeatable]:
        run.fail(interruption([f"{step.title}, after {unsafe[-1]}"]))

    # This report stands for the interrupted run. It has no id, because the next result must not close it.
    if step.mark.repeatable and not only_directs_work(tool):
        await wait(run.report([call_part({"id": "", "name": tool.name}, read_only=step.mark.read_only)]))


async def _as_step(attempt: Attempt, step: Step, events: Events) -> Events:
    await pause(attempt.run)

    async with aclosing(events), recorded(attempt.run, step, inherited=attempt.run.is_inherited):
        try:
            async for event in events:
                step.has_asked = step.has_asked or bool(event.long_running_tool_ids)
                yield event
        except NodeInterruptedError:  # a child that it has started asks
            step.has_asked = True
            raise


async def _leaving_a_trace(events: Events) -> Events:
    """When a workflow of ADK 2.17 resumes, it runs each node again that has no event, as after returning None."""
    is_silent = True
    async with aclosing(events):
        async for event in events:
            is_silent = is_silent and bool(event.partial)
            yield event

    if is_silent:
        yield Event()


async def _run_callback(callback: Callable[..., Any], kind: str, title: str, mark: Mark, /, **arguments: Any) -> Any:
    """Doesn't pause, because the output of a model or a tool may be waiting to be stored."""

    async def invoke() -> Any:
        result = _invoke_callback(callback, **arguments)
        return await result if inspect.isawaitable(result) else result

    attempt = current_attempt.get(None)
    if attempt is None or mark.repeatable:
        return await invoke()

    # ADK 2.17 also calls some callbacks to clean up. That is safe unless the task is going to resume.
    attempt.run.database.require_open()
    if attempt.run.failure or attempt.run.has_ended:
        return await invoke()

    step = callback_step(attempt, kind, title, arguments)
    async with recorded(attempt.run, step, inherited=attempt.run.is_inherited):
        return await invoke()


def _guard_agent_callbacks(owner: type[BaseAgent], kind: str) -> None:
    name = f"canonical_{kind}_callbacks"
    unguarded: property = original(owner, name)

    def guard(callback: Callable[..., Any]) -> Callable[..., Any]:
        title = f"the callback {getattr(callback, '__name__', kind)}"
        return partial(_run_callback, callback, kind, title, mark_of(callback))

    def callbacks(agent: BaseAgent) -> list[Callable[..., Any]]:
        found: list[Callable[..., Any]] = unguarded.__get__(agent)
        return list(map(guard, found)) if current_attempt.get(None) else found

    setattr(owner, name, property(callbacks))


for _owner, _kinds in _AGENT_CALLBACKS.items():
    for _kind in _kinds:
        _guard_agent_callbacks(_owner, _kind)
