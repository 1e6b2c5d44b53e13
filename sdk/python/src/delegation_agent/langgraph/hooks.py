# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Has all patches of LangChain and LangGraph, which importing it installs. They run each tool and node as a step.

A sub-agent inside a tool can't be found from its caller's graph, so the hooks are on what all graphs share.
LangChain's callbacks aren't enough: they get neither the tool with its mark, nor its result before that becomes a text.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any

from langchain_core.runnables import ensure_config
from langchain_core.tools import BaseTool, ToolException, base
from langgraph.pregel import _runner
from langgraph.pregel._loop import PregelLoop
from langgraph.types import PregelExecutableTask, RetryPolicy

from ..marks import IDEMPOTENT
from ..mcp_calls import current_exchange
from ..outages import when_reachable
from ..patches import patch
from ..repeats import note_error
from ..reports import json_text
from ..running import enclosing, pause, pause_thread, recorded, recorded_in_thread
from ..steps import Step, current_step
from ..storage.gate import wait
from .calls import CallLog, CallRecord, noting_signal
from .nodes import Place, node_step
from .retries import guard_middleware, without_repeats

# Outside a task, this is unset, and graphs and tools run as usual.
current_log: ContextVar[CallLog] = ContextVar("current_log")

type Policies = Sequence[RetryPolicy] | None


@patch(BaseTool, "arun")
async def _call_tool(
    arun: Callable[..., Awaitable[Any]], tool: BaseTool, tool_input: Any, *args: Any, **options: Any
) -> Any:
    attempt = partial(arun, tool, tool_input, *args, **options)
    log = current_log.get(None)
    if log is None:
        return await attempt()

    place = Place.of(ensure_config())
    call = log.identify(tool, options.get("tool_call_id"), place)
    if stored := log.stored_result(call):
        return stored

    arguments = _arguments(tool, tool_input)
    try:
        with log.running(call, tool, place, arguments) as step:
            record = CallRecord(log, call, step, arguments)
            await record.renew()

            if _is_mcp_tool(tool):
                purpose = f"reach the MCP server for {step.title}"
                output = await when_reachable(log.run, purpose, attempt, record=record)
            else:
                output = await attempt()

            await wait(log.report_output(call, step, output))
    except Exception:
        await wait(log.run.stored)
        raise
    return output


@patch(BaseTool, "run")
def _call_tool_in_thread(run: Callable[..., Any], tool: BaseTool, tool_input: Any, *args: Any, **options: Any) -> Any:
    log = current_log.get(None)
    if log is None:
        return run(tool, tool_input, *args, **options)

    place = Place.of(ensure_config())
    call = log.identify(tool, options.get("tool_call_id"), place)
    if stored := log.stored_result(call):
        return stored

    arguments = _arguments(tool, tool_input)
    try:
        with log.running(call, tool, place, arguments) as step:
            log.report_start(call, step, arguments).result()
            output = run(tool, tool_input, *args, **options)
            log.report_output(call, step, output).result()
    except Exception:
        log.run.stored.result()
        raise
    return output


@patch(_runner, "arun_with_retry")
async def _run_node(
    arun: Callable[..., Awaitable[Any]], node: PregelExecutableTask, policies: Policies, *args: Any, **options: Any
) -> Any:
    log = current_log.get(None)
    if log is None:
        return await arun(node, policies, *args, **options)

    await pause(log.run)
    node, step, has_code = _prepare(log, node, policies)
    if not has_code:
        with enclosing(log.run, step), noting_signal(step):
            return await arun(node, policies, *args, **options)

    async with recorded(log.run, step):
        with noting_signal(step):
            return await arun(node, policies, *args, **options)


@patch(_runner, "run_with_retry")
def _run_node_in_thread(
    run: Callable[..., Any], node: PregelExecutableTask, policies: Policies, *args: Any, **options: Any
) -> Any:
    log = current_log.get(None)
    if log is None:
        return run(node, policies, *args, **options)

    pause_thread(log.run)
    node, step, has_code = _prepare(log, node, policies)
    with (recorded_in_thread if has_code else enclosing)(log.run, step), noting_signal(step):
        return run(node, policies, *args, **options)


@patch(PregelLoop, "_first")
def _start_graph(start: Callable[..., Any], loop: PregelLoop, *args: Any, **options: Any) -> Any:
    if log := current_log.get(None):
        log.changes.require_nodes("|".join(loop.checkpoint_ns), loop.nodes)
    return start(loop, *args, **options)


@patch(base, "_handle_tool_error")
def _handle_tool_error(handle: Callable[..., Any], error: ToolException, **options: Any) -> Any:
    """With handle_tool_error, no callback gets the exception."""
    log = current_log.get(None)
    call = current_step.get()
    exchange = current_exchange.get()

    # An MCP tool's error has a cause unless the server has sent it. mcp_calls.py judges one for a call that has left.
    if exchange and not exchange.arrivals and error.__cause__:
        raise error
    if log and call and not exchange:
        note_error(log.run, call, error)

    return handle(error, **options)


@patch(base, "_stringify")
def _stringify(stringify: Callable[[Any], str], content: Any) -> str:
    """langchain-core 1.9 uses str() if json.dumps can't encode a result, which hides a status such as "declined"."""
    return json_text(content) if current_log.get(None) else stringify(content)


def _prepare(log: CallLog, node: PregelExecutableTask, default: Policies) -> tuple[PregelExecutableTask, Step, bool]:
    """Returns the node to run, its step, and whether it has code of the user's own."""
    own = node_step(node)
    step = own or Step(Place.of(node.config).path, f"the node {node.name}", IDEMPOTENT)
    log.changes.admit(step, was_open=node.id in (log.changes.askers or ()))

    if step.is_work:
        guard_middleware(node)
    if policies := node.retry_policy or default:
        step.has_retries = True
        node = without_repeats(node, policies, log.run, step, log.refused_retries)

    return node, step, own is not None


def _is_mcp_tool(tool: BaseTool) -> bool:
    return getattr(tool.handle_tool_error, "__module__", None) == "langchain.mcp.tools"


def _arguments(tool: BaseTool, tool_input: Any) -> dict[str, Any]:
    """Leaves out what LangChain injects, such as the graph's state, or a credential that the model must not see."""
    if not isinstance(tool_input, dict):
        return {"input": tool_input}

    return tool._filter_injected_args(tool_input)


class _NoCheckpoint:
    """A future that is already done, in any thread or loop."""

    def result(self) -> None:
        pass

    def __await__(self) -> Iterator[None]:
        return iter(())


# With durability="sync", LangGraph 1.3 raises an AttributeError in a sub-agent that has checkpointer=False.
PregelLoop._put_checkpoint_fut = _NoCheckpoint()  # type: ignore[assignment]  # LangGraph only waits for it
