# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the ADK program in AGENT, and kills it just before its session stores a request for confirmation."""

import os
import runpy
import signal

from google.adk.sessions import DatabaseSessionService

append_event = DatabaseSessionService.append_event


async def append_or_die(service, session, event):
    if event.long_running_tool_ids:
        os.kill(os.getpid(), signal.SIGKILL)

    return await append_event(service, session, event)


DatabaseSessionService.append_event = append_or_die
runpy.run_path(os.environ["AGENT"], run_name="__main__")
