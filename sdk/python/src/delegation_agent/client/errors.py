# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The exceptions of the client."""


class KeyInUse(Exception):
    """The key belongs to a job with another agent, message or request metadata."""


class ExpectationNotChecked(Exception):
    """The key's job has completed without this expectation. Another key would repeat its work."""


class Unsuccessful(Exception):
    """A job or a reply has ended without success. Its reason, such as SelfApproval, is stable.

    The reason is NotFound if the job or the reply was deleted. Its work may still have been done.
    After ExpectationNotMet or FailedAfterWork, a user has to check the work, and another key may repeat it.
    ApprovalRejected is an approver's decision, and no fault.

    preview is the start of the agent's result, if there is one. With ExpectationNotMet, it often explains the failure.
    """

    def __init__(self, name: str, reason: str, message: str, preview: str = "") -> None:
        super().__init__(f"{name}: {reason}: {message}")
        self.reason = reason
        self.preview = preview


class ContentMissing(Exception):
    """The cluster doesn't have what the agent sent. The work was done, so don't submit it under another key."""
