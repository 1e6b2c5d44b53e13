# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Why a task fails, in words for everyone who can read its job."""

import os
import re
import string
from functools import singledispatch

CHECK_THE_WORK = "Check whether that work was done."
MARK_IT = "If it is safe to repeat, mark it as read_only or idempotent."

NO_LONGER_ASKED = "The agent's code has changed, and no longer asks the question, so the reply wasn't applied."
UNCHECKED_REJECTION = (
    "The reply says no, and the agent has restarted since it asked. "
    "Its code may no longer follow that reply, so nothing more has run."
)


class TaskError(Exception):
    """Fails the task with this text. It must not quote another error, which may contain a secret."""


class TaskEndedError(Exception):
    """The task has ended or waits for a reply, or the agent is stopping. The code that gets this must not go on."""


def missing_step(name: str) -> str:
    """Returns the cause of a failure because the code has lost a node or an agent."""
    return f"The agent's code has changed, and no longer has {name}, which the task had reached. Nothing more has run."


@singledispatch
def describe_error(error: BaseException) -> str:
    """Returns the cause of a failure.

    An error's text can quote an API key or a URL with a password. So this returns only the error's type, and either
    the plain words of a model provider's explanation, which the OpenAI client keeps in `body`, or the HTTP status.
    An adapter registers its own words for the limits of its framework.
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
