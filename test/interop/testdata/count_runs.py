# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the ADK program in AGENT with a callback that counts the agent's runs in the session's state."""

import functools
import os
import runpy

from google import adk

from delegation_agent import idempotent


@idempotent
def count_run(callback_context):
    callback_context.state["runs"] = callback_context.state.get("runs", 0) + 1


adk.Agent = functools.partial(adk.Agent, before_agent_callback=count_run)
runpy.run_path(os.environ["AGENT"], run_name="__main__")
