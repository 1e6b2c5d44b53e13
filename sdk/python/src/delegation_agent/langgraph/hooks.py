# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Has all patches of LangChain and LangGraph, which importing it installs. They run each tool and node as a step.

A sub-agent inside a tool can't be found from its caller's graph, so the hooks are on what all graphs share.
LangChain's callbacks aren't enough: they get neither the tool with its mark, nor its result before that becomes a text.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from langchain_core.runnables import ensure_config
from langchain_core.tools import BaseTool, base
from langgraph.pregel import _runner
from langgraph.pregel._loop import PregelLoop
from langgraph.types import PregelExecutableTask

from ..patches import patch
from ..reports import json_text
from ..steps import Step, pause, pause_thread, recorded, recorded_in_thread
from ..storage.gate import wait
from .calls import CallLog, is_question
from .nodes import Place, node_step

# Outside a task, this is unset, and graphs and tools run as usual.
current_log: ContextVar[CallLog] = ContextVar("current_log")


@patch(BaseTool, "arun")
async def _call_tool(
    arun: Callable[..., Awaitable[Any]], tool: BaseTool, tool_input: Any, *args: Any, **options: Any
) -> Any:
    log = current_log.get(None)
    if log is None:
        return await arun(tool, tool_input, *args, **options)

    place = Place.of(ensure_config())
    call = log.identify(tool, options.get("tool_call_id"), place)
    if stored := log.stored_result(call):
        return stored

    with log.running(call, tool, place) as step:
        await wait(log.report_start(call, step, _arguments(tool, tool_input), place))
        output = await arun(tool, tool_input, *args, **options)
        await wait(log.report_output(call, step, tool, output))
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

    with log.running(call, tool, place) as step:
        log.report_start(call, step, _arguments(tool, tool_input), place).result()
        output = run(tool, tool_input, *args, **options)
        log.report_output(call, step, tool, output).result()
    return output


@patch(_runner, "arun_with_retry")
async def _run_node(arun: Callable[..., Awaitable[Any]], node: PregelExecutableTask, *args: Any, **options: Any) -> Any:
    log = current_log.get(None)
    if log is None:
        return await arun(node, *args, **options)

    await pause(log.run)
    step = node_step(node)
    if step is None:
        return await arun(node, *args, **options)

    async with recorded(log.run, step, inherited=log.is_inherited(Place.of(node.config))):
        with _noting_question(step):
            return await arun(node, *args, **options)


@patch(_runner, "run_with_retry")
def _run_node_in_thread(run: Callable[..., Any], node: PregelExecutableTask, *args: Any, **options: Any) -> Any:
    log = current_log.get(None)
    if log is None:
        return run(node, *args, **options)

    pause_thread(log.run)
    step = node_step(node)
    if step is None:
        return run(node, *args, **options)

    with recorded_in_thread(log.run, step, inherited=log.is_inherited(Place.of(node.config))), _noting_question(step):
        return run(node, *args, **options)


@patch(base, "_stringify")
def _stringify(stringify: Callable[[Any], str], content: Any) -> str:
    """langchain-core 1.9 uses str() if json.dumps can't encode a result, which hides a status such as "declined"."""
    return json_text(content) if current_log.get(None) else stringify(content)


@contextmanager
def _noting_question(step: Step) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        step.has_asked = is_question(error)
        raise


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
