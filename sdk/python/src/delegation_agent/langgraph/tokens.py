# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Sees every model that a task calls, also in a tool, a sub-agent or a middleware, and counts its tokens."""

from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.outputs import LLMResult
from langchain_core.tracers.context import register_configure_hook

from ..repeats import note_model_call
from ..run import Run


class TokenCounter(BaseCallbackHandler):
    run_inline = True
    raise_error = True
    ignore_chain = True

    def __init__(self, run: Run) -> None:
        self._run = run

    def on_chat_model_start(self, *_args: Any, **_options: Any) -> None:
        self._run.check_model_call()

    on_llm_start = on_chat_model_start

    def on_llm_error(self, *_args: Any, **_options: Any) -> None:
        note_model_call(has_failed=True)

    def on_llm_end(self, response: LLMResult, **_options: Any) -> None:
        note_model_call(has_failed=False)

        for choices in response.generations:
            # Each choice repeats the usage of the whole response.
            message = getattr(choices[0], "message", None) if choices else None
            usage = getattr(message, "usage_metadata", None)

            if usage and usage["total_tokens"]:
                self._run.count_tokens(usage["input_tokens"], usage["total_tokens"] - usage["input_tokens"])
            else:
                self._run.note_uncounted_tokens()


current_counter: ContextVar[TokenCounter | None] = ContextVar("current_counter", default=None)
register_configure_hook(current_counter, inheritable=True)
