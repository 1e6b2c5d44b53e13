# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT as if none of its tools had a mark."""

import os
import runpy

import delegation_agent

idempotent = delegation_agent.idempotent
delegation_agent.idempotent = lambda step: idempotent(step) if isinstance(step, type) else step
runpy.run_path(os.environ["AGENT"], run_name="__main__")
