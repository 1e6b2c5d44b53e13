# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Serves an agent over A2A, so that it loses no work and repeats none.

`delegation_agent.adk` and `delegation_agent.langgraph` each have a `serve` and a `create_app` for their framework.
Those here are for an executor of the A2A SDK. `delegation_agent.client` submits jobs.
"""

lazy from .executor import ToolCalls, create_app, serve
lazy from .marks import idempotent, read_only
lazy from .repeats import idempotency_key
lazy from .server.settings import Settings

__all__ = ["Settings", "ToolCalls", "create_app", "idempotency_key", "idempotent", "read_only", "serve"]
