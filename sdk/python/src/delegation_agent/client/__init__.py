# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Submits jobs to agents, reads their results and questions, and replies. It needs the client extra.

Every method is safe to call again after an error or a crash. Each keeps trying while the API server is unavailable, so
limit it with asyncio.timeout, which stops neither the job nor the reply. Other errors of the Kubernetes client, such as
an ApiException for a missing permission, are passed on.
"""

from .delegations import Delegations
from .errors import ContentMissing, ExpectationNotChecked, KeyInUse, Unsuccessful
from .names import name_for
from .questions import Question
from .schema import GROUP, VERSION

__all__ = [
    "GROUP",
    "VERSION",
    "ContentMissing",
    "Delegations",
    "ExpectationNotChecked",
    "KeyInUse",
    "Question",
    "Unsuccessful",
    "name_for",
]
