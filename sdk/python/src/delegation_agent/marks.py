# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What a user has declared about a tool or another step: whether it is read-only, idempotent or neither."""

import inspect
from collections.abc import Container, Mapping
from dataclasses import dataclass
from typing import Any

_ATTRIBUTE = "_delegation_mark"


@dataclass(frozen=True)
class Mark:
    repeatable: bool = False
    read_only: bool = False
    key_argument: str | None = None  # of an MCP tool; gets the idempotency key, whatever the model has written


UNMARKED = Mark()
IDEMPOTENT = Mark(repeatable=True)
READ_ONLY = Mark(repeatable=True, read_only=True)


def read_only[T](step: T) -> T:
    """Marks a tool, node, callback or middleware that has no side effect, and returns it.

    It may run again after a restart or a failure. If a tool's answer is lost, the model gets the error.
    """
    return _set_mark(step, READ_ONLY)


def idempotent[T](step: T) -> T:
    """Marks a tool, node, callback or middleware that may run again after a restart or a failure, and returns it.

    Use it only if a second run changes nothing, for example because the API drops a repeated `idempotency_key()`.
    """
    return _set_mark(step, IDEMPOTENT)


def mark_from_hints(
    tool: object, hints: Mapping[str, Any], arguments: Container[str], key_argument: str | None
) -> None:
    """Marks the tool of a trusted MCP server, unless it has a mark. `hints` are its annotations."""
    if mark_of(tool) != UNMARKED:
        return

    if hints.get("read_only_hint"):
        _set_mark(tool, READ_ONLY)
    elif key_argument and key_argument in arguments:
        _set_mark(tool, Mark(repeatable=True, key_argument=key_argument))
    elif hints.get("idempotent_hint"):
        _set_mark(tool, IDEMPOTENT)


def mark_of(step: object) -> Mark:
    """Returns the mark of a step, or of the function that a framework has wrapped in it."""
    wrapped = (getattr(step, name, None) for name in ("func", "afunc", "coroutine", "_func"))
    marks = (getattr(owner, _ATTRIBUTE, None) for owner in (step, *wrapped))
    return next((mark for mark in marks if isinstance(mark, Mark)), UNMARKED)


def _set_mark[T](step: T, mark: Mark) -> T:
    if isinstance(step, type):
        setattr(step, _ATTRIBUTE, mark)
        return step

    # A bound method has no attributes of its own, and a LangChain tool refuses to set an unknown one.
    vars(step.__func__ if inspect.ismethod(step) else step)[_ATTRIBUTE] = mark
    return step
