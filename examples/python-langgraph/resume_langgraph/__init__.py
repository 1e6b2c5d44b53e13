# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves a graph over A2A, and continues its work when resume.py repeats a message. Copy this folder into your project.

The graph keeps its conversation in `messages`. An A2A context is one thread.
"""

from .declaration import reports_all_work
from .executor import GraphExecutor
from .parts import ATTACHMENTS

__all__ = ["ATTACHMENTS", "GraphExecutor", "reports_all_work"]
