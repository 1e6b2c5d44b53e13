# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A step is a tool's call, a node, a callback, or other code of the user's that may have a side effect."""

from contextvars import ContextVar
from dataclasses import dataclass, field

from .errors import CHECK_THE_WORK, describe_error
from .marks import Mark

_CALL = "a call of "


@dataclass(eq=False)
class Step:
    id: str  # is unique within its task
    title: str  # such as "the node review"
    mark: Mark
    is_call: bool = False
    has_stable_id: bool = True  # the id is the same after a restart
    has_retries: bool = False  # its framework may begin it again after an exception
    only_directs: bool = False  # it does nothing but start other steps, as a call that hands over to an agent does
    is_tool_callback: bool = False  # it runs before or after the call around it, and is no part of that call's work

    around: tuple[Step, ...] = ()  # the steps that it runs in, from the outermost
    inner_work: list[Step] = field(default_factory=list)  # the steps inside it that a repeat would run twice

    is_open: bool = False  # a drain waits for it
    has_asked: bool = False  # it has ended with a question, and starts again after the reply
    has_signaled: bool = False  # its exception only directs the framework, and is no failure
    was_refused: bool = False  # an approver or an MCP server has refused it before any work
    has_failed: bool = False
    has_failed_model: bool = False  # the latest model call inside it has failed
    lost_by: BaseException | None = None  # the first error that has left it without an answer

    request: str = ""  # the digest of a call's tool and arguments
    key_id: str = ""  # the id of the failed call whose idempotency key it has taken over

    @classmethod
    def call(cls, call_id: str, tool: str, mark: Mark, *, has_stable_id: bool = True) -> Step:
        return cls(call_id, call_title(tool), mark, is_call=True, has_stable_id=has_stable_id)

    @property
    def is_work(self) -> bool:
        """An idempotent call counts, because a repeat of what is around it would give it another key."""
        if self.is_call:
            return not (self.mark.read_only or self.only_directs)
        return not self.mark.repeatable

    @property
    def doubt(self) -> str | None:
        """An idempotent call is in doubt too, because the model's next one could have other arguments."""
        if self.lost_by is None or not self.is_work:
            return None

        preposition = "to" if self.is_call else "in"
        return f"The agent got no answer {preposition} {self.title}: {describe_error(self.lost_by)}. {CHECK_THE_WORK}"


# The innermost step that is running.
current_step: ContextVar[Step | None] = ContextVar("current_step", default=None)

# All steps that are running, from the outermost. Among them are nodes that only have retries, and no code of their own.
enclosing_steps: ContextVar[tuple[Step, ...]] = ContextVar("enclosing_steps", default=())


def call_title(tool: str) -> str:
    return _CALL + tool


def is_call_title(title: str) -> bool:
    return title.startswith(_CALL)
