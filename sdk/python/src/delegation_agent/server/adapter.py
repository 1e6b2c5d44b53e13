# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What the server needs from a framework."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from a2a.server.agent_execution import RequestContext
from a2a.types import AgentCard

from ..run import Run
from ..storage.database import Database
from .settings import Settings


class Adapter(ABC):
    # True only if the agent is certain to do all of its work in tool calls, which the adapter reports first.
    reports_all_work = False

    @abstractmethod
    async def card(self) -> AgentCard:
        """Returns the card for a user who passes none. The server adds its interface and extensions."""

    @abstractmethod
    async def execute(self, run: Run) -> None:
        """Handles the run's message until the task ends or asks. After a restart, it gets the same message again."""

    async def cancel(self, context: RequestContext) -> None:  # noqa: B027
        """Cleans up after a task that has been canceled."""

    async def forget(self, context_id: str) -> None:  # noqa: B027
        """Deletes what the framework has stored for a conversation."""


type AdapterOpener = Callable[[Settings, Database], AbstractAsyncContextManager[Adapter]]
