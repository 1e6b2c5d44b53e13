# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Has all patches of ADK, which importing it installs. They run the user's code as steps.

A plugin isn't enough: it sees neither a workflow's functions, nor other callbacks, nor the end of every call.
"""

import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from contextlib import aclosing, contextmanager
from functools import partial
from types import ModuleType
from typing import Any

from google.adk import Event
from google.adk.agents import BaseAgent, InvocationContext, LlmAgent
from google.adk.agents.context import Context
from google.adk.agents.readonly_context import ReadonlyContext
from google.adk.flows.llm_flows.tools import _caller
from google.adk.plugins import BasePlugin
from google.adk.tools import BaseTool
from google.adk.tools.base_toolset import BaseToolset
from google.adk.utils._callback_pipeline import _invoke_callback
from google.adk.workflow import BaseNode
from google.adk.workflow._errors import NodeInterruptedError
from wrapt import when_imported
lazy from mcp.shared.exceptions import SessionNotFoundError

from ..marks import Mark, mark_of
from ..outages import when_reachable
from ..outcomes import shows_failure
from ..patches import original, patch
from ..repeats import note_error, note_result
from ..running import enclosing, pause, recorded
from ..steps import Step, current_step
from .attempt import Attempt, current_attempt, outer_step_id
from .calls import prepare_repeat, run_tool, withdraw_approved_calls
from .identity import agent_step, call_step, callback_step, node_step, scope_of_node
from .mcp_tools import describe_toolset, is_mcp_toolset

type Events = AsyncGenerator[Event]

# A before_agent_callback is missing because it makes its whole agent a step. See agent_step.
_AGENT_CALLBACKS: dict[type[BaseAgent], list[str]] = {
    BaseAgent: ["after_agent"],
    LlmAgent: ["before_model", "after_model", "on_model_error", "before_tool", "after_tool", "on_tool_error"],
}


@patch(_caller, "execute_single_prepared_call")
async def _call_tool(
    execute: Callable[..., Awaitable[Event | None]],
    invocation: InvocationContext,
    call: Any,
    *args: Any,
    tool_runner: Callable[[], Awaitable[Any]],
    **options: Any,
) -> Event | None:
    attempt = current_attempt.get(None)
    if attempt is None:
        return await execute(invocation, call, *args, tool_runner=tool_runner, **options)

    step = call_step(attempt, invocation, call.function_call, call.tool)
    await pause(attempt.run)

    if not attempt.is_nested(invocation.session.id):
        outer_step_id.set(step.id)
        await prepare_repeat(attempt, step, call.tool, call.function_call.id)

    guarded = partial(run_tool, attempt, step, call.tool, call.tool_context, tool_runner)
    async with recorded(attempt.run, step):
        with _noting_signal(step):
            result = await execute(invocation, call, *args, tool_runner=guarded, **options)

        actions = call.tool_context.actions
        step.has_asked = bool(actions.requested_tool_confirmations or actions.requested_auth_configs)

        # A callback can make an error of the result that CallWatcher has seen.
        for response in result.get_function_responses() if result else []:
            note_result(attempt.run, step, shows_failure=shows_failure(response.response))
        return result


@patch(BaseNode, "run")
def _run_node(run: Callable[..., Events], node: BaseNode, *, ctx: Context, node_input: Any) -> Events:
    events = run(node, ctx=ctx, node_input=node_input)
    attempt = current_attempt.get(None)
    if attempt is None:
        return events

    if step := node_step(attempt, node, ctx):
        return _leaving_a_trace(_as_step(attempt, step, events))
    if scope := scope_of_node(attempt, node, ctx):
        return _enclosed(attempt, scope, events)
    return events


@patch(BaseAgent, "run_async")
def _run_agent(run: Callable[..., Events], agent: BaseAgent, parent_context: InvocationContext) -> Events:
    events = run(agent, parent_context)
    attempt = current_attempt.get(None)
    step = attempt and agent_step(attempt, agent, parent_context)
    return _as_step(attempt, step, events) if attempt and step else events


@patch(BaseToolset, "get_tools_with_prefix")
async def _load_tools(
    load: Callable[..., Awaitable[list[BaseTool]]],
    toolset: BaseToolset,
    readonly_context: ReadonlyContext | None = None,
) -> list[BaseTool]:
    """ADK 2.18 logs the error of a toolset, and lets the model go on without its tools."""
    listing = partial(load, toolset, readonly_context)
    attempt = current_attempt.get(None)
    if attempt is None:
        return await listing()

    purpose = f"load the tools of {describe_toolset(toolset)}"
    try:
        tools = await (when_reachable(attempt.run, purpose, listing) if is_mcp_toolset(toolset) else listing())
    except Exception:
        attempt.run.fail_later(f"The agent can't {purpose} (see the agent's log)")
        if readonly_context:
            await withdraw_approved_calls(attempt, readonly_context)
        raise

    configured = toolset.tool_filter if isinstance(toolset.tool_filter, list) else []
    prefix = f"{toolset.tool_name_prefix}_" if toolset.tool_name_prefix else ""
    if missing := set(configured) - {tool.name.removeprefix(prefix) for tool in tools}:
        source = describe_toolset(toolset)
        attempt.run.fail_later(f"The agent's tool_filter names {min(missing)}, which {source} lacks. Check both.")
    return tools


@when_imported("google.adk.tools.mcp_tool.mcp_session_manager")
def _watch_mcp_sessions(module: ModuleType) -> None:
    @patch(module, "_reports_session_terminated")
    def is_session_gone(reports: Callable[[Exception], bool], error: Exception) -> bool:
        """ADK 2.18 knows only the words of mcp 1.x. With mcp 2.4, it would keep a forgotten session forever."""
        return isinstance(error, SessionNotFoundError) or reports(error)


@when_imported("google.adk.tools.google_tool")
def _watch_google_tools(module: ModuleType) -> None:
    @patch(module.GoogleTool, "_run_async_with_credential")
    async def run_function(run: Callable[..., Awaitable[Any]], *args: Any, **options: Any) -> Any:
        """GoogleTool makes a result of each exception, and keeps only its text."""
        try:
            return await run(*args, **options)
        except Exception as error:
            if call := current_step.get():
                note_error(current_attempt.get().run, call, error)
            raise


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


async def _as_step(attempt: Attempt, step: Step, events: Events) -> Events:
    await pause(attempt.run)

    async with aclosing(events), recorded(attempt.run, step):
        try:
            async for event in events:
                step.has_asked = step.has_asked or bool(event.long_running_tool_ids)
                yield event
        except NodeInterruptedError:  # a child that it has started asks
            step.has_asked = True
            raise


async def _enclosed(attempt: Attempt, scope: Step, events: Events) -> Events:
    async with aclosing(events):
        with enclosing(attempt.run, scope), _noting_signal(scope):
            async for event in events:
                yield event


@contextmanager
def _noting_signal(step: Step) -> Iterator[None]:
    try:
        yield
    except NodeInterruptedError:  # a node that it has started asks
        step.has_signaled = True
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
    async with recorded(attempt.run, step):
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
