# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Hooks into a framework where it has no public hook. Each patch leaves code outside a task as it is."""

import functools
from collections.abc import Callable
from typing import Any


def original(owner: object, name: str) -> Any:
    """Returns what a patch replaces. If that is gone, the agent doesn't start, because it could repeat work."""
    if not hasattr(owner, name):
        where = getattr(owner, "__name__", owner)
        raise ImportError(f"{where} has no {name}. Install the framework's version that delegation-agent requires.")
    return getattr(owner, name)


def patch(owner: object, name: str) -> Callable[[Callable[..., Any]], None]:
    """Replaces a function or a method by the decorated one, which gets the original as its first argument."""
    replaced = original(owner, name)

    def install(replacement: Callable[..., Any]) -> None:
        setattr(owner, name, functools.wraps(replaced)(functools.partial(replacement, replaced)))

    return install
