# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps a task from continuing in a graph that a rollout has changed under it."""

from collections.abc import Iterable, Iterator
from typing import NoReturn

from langgraph.types import Send

from ..errors import NO_LONGER_ASKED, missing_step
from ..run import Run
from ..steps import Step
from .checkpoints import Write

# A node writes to these channels to start another. The names are those of LangGraph 1.3.
_BRANCH = "branch:to:"
_JOIN = "join:"


class Changes:
    """What the code has to have, and may do, when a task continues after a restart."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._reached: dict[str, set[str]] = {}  # the names of nodes, by the namespace of their graph

        # While the graph only has to ask its question again, these are the ids of the nodes that may run.
        self.askers: set[str] | None = None
        self._rerun: list[str] = []  # the titles of the unmarked steps that have begun meanwhile

    def expect_nodes(self, writes: list[Write]) -> None:
        for write in writes:
            self._reached.setdefault(write.namespace, set()).update(_started_nodes(write))

    def require_nodes(self, namespace: str, nodes: Iterable[str]) -> None:
        """Is called whenever a graph or a sub-agent starts. LangGraph would take a missing node for the end."""
        if missing := self._reached.get(namespace, set()).difference(nodes):
            self._run.fail(missing_step(f"the node {min(missing)}"))

    def admit(self, step: Step, *, was_open: bool) -> None:
        """While the graph asks again, only a node or a call that was open at the question may begin."""
        if self.askers is None:
            return
        if not was_open:
            self.refuse_reply()

        if not step.mark.repeatable:
            self._rerun.append(step.title)

    def refuse_reply(self) -> NoReturn:
        outcome = f"It has run {self._rerun[-1]} without it. Check that work." if self._rerun else "Nothing has run."
        self._run.fail(f"{NO_LONGER_ASKED} {outcome}", in_doubt=self._rerun)


def _started_nodes(write: Write) -> Iterator[str]:
    if write.key.startswith(_BRANCH):
        yield write.key.removeprefix(_BRANCH)
    elif write.key.startswith(_JOIN):
        yield write.key.rpartition(":")[2]
    elif isinstance(write.value, Send):
        yield write.value.node
