# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What the parts of the adapter share during one run."""

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from pydantic_core import to_json

from ..marks import Mark
from ..reports import result_part
from ..run import Run
from ..storage.gate import wait


@dataclass
class Attempt:
    run: Run
    # The names of the calls that the session had without a result when the run began, by their step's id.
    unfinished: dict[str, str] = field(default_factory=dict)
    # The names of this run's calls that no session has, and that have no result yet, by their report's id.
    hidden: dict[str, str] = field(default_factory=dict)
    # The marks of the tools that each agent has offered its model, by the names of the agent and the tool.
    marks: dict[tuple[str, str], Mark] = field(default_factory=dict)
    # The names of the agents whose callbacks can replace an agent's answer, by that agent's name.
    replacers: dict[str, set[str]] = field(default_factory=dict)

    def is_nested(self, session_id: str) -> bool:
        """Returns True inside an AgentTool, whose session is discarded."""
        return session_id != self.run.task.context_id

    async def report_result(self, report_id: str, result: Any) -> None:
        if name := self.hidden.pop(report_id, None):
            await wait(self.run.report([result_part({"id": report_id, "name": name, "response": as_json(result)})]))


current_attempt: ContextVar[Attempt] = ContextVar("current_attempt")

# Inside an AgentTool, this is the id of the outermost call's step.
outer_step_id: ContextVar[str] = ContextVar("outer_step_id", default="")


def as_json(value: Any) -> str:
    """Accepts whatever a tool may return, such as a date, a Decimal, a Pydantic model, a dataclass or NaN."""
    return to_json(value, bytes_mode="base64", inf_nan_mode="null", fallback=str).decode()
