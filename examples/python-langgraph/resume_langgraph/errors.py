# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The failures that the adapter explains itself."""


class TaskError(Exception):
    """Fails the task with this text. Everyone who can read the job sees it, so it must not quote another error."""
