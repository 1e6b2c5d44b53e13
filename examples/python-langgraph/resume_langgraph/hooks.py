# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Has all patches of LangChain and LangGraph, which importing it installs. They route each tool through a CallLog.

A sub-agent inside a tool can't be found from its caller's graph, so the hooks are on the class that all tools share.
LangChain's callbacks aren't enough: they get neither the tool with its mark, nor its result before that becomes a text.
"""

import asyncio
import functools
from collections.abc import Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any

from langchain_core.tools import BaseTool, base
from langgraph.pregel._loop import PregelLoop

from .calls import CallLog
from .parts import json_text

# Outside a task, this is unset, and tools run as usual.
current_log: ContextVar[CallLog] = ContextVar("current_log")

_run = BaseTool.run
_arun = BaseTool.arun


@functools.wraps(_arun)
async def _reported_arun(tool: BaseTool, *args: Any, **options: Any) -> Any:
    log = current_log.get(None)
    if log is None:
        return await _arun(tool, *args, **options)

    call = log.identify(tool, options.get("tool_call_id"))
    if stored := log.stored_result(call):
        return stored

    with log.running(call):
        await asyncio.wrap_future(log.report_start(call))
        output = await _arun(tool, *args, **options)
        await asyncio.wrap_future(log.report_output(call, output))
    return output


@functools.wraps(_run)
def _reported_run(tool: BaseTool, *args: Any, **options: Any) -> Any:
    log = current_log.get(None)
    if log is None:
        return _run(tool, *args, **options)

    call = log.identify(tool, options.get("tool_call_id"))
    if stored := log.stored_result(call):
        return stored

    with log.running(call):
        _wait(log, log.report_start(call))
        output = _run(tool, *args, **options)
        _wait(log, log.report_output(call, output))
    return output


def _wait(log: CallLog, report: Future) -> None:
    """If async code calls `invoke`, it blocks the loop that sends the report, so waiting would deadlock."""
    if not log.is_on_loop():
        report.result()


class _NoCheckpoint:
    """A future that is already done, in any thread or loop."""

    def result(self) -> None:
        pass

    def __await__(self) -> Iterator[None]:
        return iter(())


BaseTool.arun = _reported_arun  # type: ignore[method-assign, assignment]  # patches every tool
BaseTool.run = _reported_run  # type: ignore[method-assign, assignment]  # patches every tool

# langchain-core 1.9 prints a result with str() if json.dumps can't encode it, which hides a status such as "declined".
base._stringify = json_text  # type: ignore[assignment]  # only the parameter's name differs

# With durability="sync", LangGraph 1.3 raises an AttributeError in a sub-agent that has checkpointer=False.
PregelLoop._put_checkpoint_fut = _NoCheckpoint()  # type: ignore[assignment]  # LangGraph only waits for it
