# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps a node's RetryPolicy, and middleware that calls its handler again, from repeating work."""

import functools
import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from langchain.agents.middleware import ToolCallRequest
from langgraph.errors import is_invalid_resume
from langgraph.types import PregelExecutableTask, RetryPolicy

from ..errors import MARK_IT
from ..repeats import note_error
from ..run import Run, current_run
from ..steps import Step
from .nodes import chain_cells, chains_in, unmarked_code

_GUARDED = "_delegation_guarded"


def without_repeats(
    node: PregelExecutableTask, policies: Sequence[RetryPolicy], run: Run, step: Step, refused: dict[int, Step]
) -> PregelExecutableTask:
    """Returns the node with a first policy that allows no second attempt, and matches if that would repeat work.

    LangGraph then passes the exception on, so that the node's error_handler still gets it. `refused` gets the step, by
    the id of that exception.
    """

    def forbids_retry(error: Exception) -> bool:
        if is_invalid_resume(error):  # the reply doesn't fit, so the node asks again
            return True

        note_error(run, step, error)
        if step.id in run.spent_steps:
            refused.setdefault(id(error), step)
        return step.id in run.spent_steps or bool(run.failure)

    return replace(node, retry_policy=[RetryPolicy(retry_on=forbids_retry, max_attempts=1), *policies])


def guard_middleware(node: PregelExecutableTask) -> None:
    """Has each middleware in a node get a handler that runs only once, if unmarked middleware is behind that."""
    for chain in chains_in(node):
        _guard_chain(chain)


def _guard_chain(chain: object) -> None:
    """LangChain 1.7 composes a chain of pairs, in closures with the variables outer and inner."""
    cells = chain_cells(chain)
    for cell in cells.values():
        _guard_chain(cell.cell_contents)

    if "outer" not in cells or hasattr(cells["outer"].cell_contents, _GUARDED):
        return
    if unmarked := unmarked_code(cells["inner"].cell_contents):
        cells["outer"].cell_contents = _with_single_use_handler(cells["outer"].cell_contents, unmarked[0].name)


def _with_single_use_handler(middleware: Callable[..., Any], inner_name: str) -> Callable[..., Any]:
    @functools.wraps(middleware)
    def guarded(request: Any, handler: Callable[[Any], Any]) -> Any:
        run = current_run.get(None)
        return middleware(request, _SingleUse(run, inner_name).wrap(handler) if run else handler)

    setattr(guarded, _GUARDED, True)
    return guarded


class _SingleUse:
    def __init__(self, run: Run, inner_name: str) -> None:
        self._run = run
        self._title = f"the middleware {inner_name}"
        self._is_used = False
        self._error: Exception | None = None

    def wrap(self, handler: Callable[[Any], Any]) -> Callable[[Any], Any]:
        def call(request: Any) -> Any:
            with self._use(request):
                return handler(request)

        async def await_call(request: Any) -> Any:
            with self._use(request):
                return await handler(request)

        return await_call if inspect.iscoroutinefunction(handler) else call

    @contextmanager
    def _use(self, request: Any) -> Iterator[None]:
        # In the end, the middleware around a tool can hand the first exception to the model.
        if self._error and isinstance(request, ToolCallRequest):
            raise self._error
        if self._is_used:
            self._run.fail(f"A retry would repeat {self._title}. {MARK_IT}", in_doubt=[self._title])

        self._is_used = True
        try:
            yield
        except Exception as error:
            self._error = error
            raise
