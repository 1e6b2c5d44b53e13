# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Why a task fails, in words for everyone who can read its job."""

import os
import re
import string
from collections.abc import Iterable


class TaskError(Exception):
    """Fails the task with this text. It must not quote another error, which may contain a secret."""


class TaskEndedError(Exception):
    """The task has ended or waits for a reply, or the agent is stopping. The code that gets this must not go on."""


def interruption(titles: Iterable[str]) -> str:
    """Returns the cause of a failure because steps that may have run must not run again."""
    steps = " and ".join(sorted(set(titles)))
    return f"The agent restarted during {steps}, which isn't marked as read-only or idempotent"


def describe_error(error: BaseException) -> str:
    """Returns the cause of a failure.

    An error's text can quote an API key or a URL with a password. So this returns only the error's type, and either
    the plain words of a model provider's explanation, which the OpenAI client keeps in `body`, or the HTTP status.
    """
    if isinstance(error, TaskError):
        return str(error)

    cause = type(error).__name__
    match getattr(error, "body", None):
        case {"message": str(explanation)}:
            cause += ": " + " ".join(word if _is_plain(word) else "***" for word in explanation.split())
        case _ if isinstance(status := getattr(getattr(error, "response", None), "status_code", None), int):
            cause += f" {status}"

    return f"{cause} (see the agent's log)"


def _is_plain(word: str) -> bool:
    word = word.strip(string.punctuation)
    return bool(re.fullmatch(r"[A-Za-z']{1,15}", word)) and word not in os.environ.values()
