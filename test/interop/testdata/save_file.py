# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the ADK program in AGENT with a shipment that also saves a file.

If FATAL_FILE is set, it kills the program when the session has the shipment's result, but the task lacks the file.
"""

import functools
import os
import runpy
import signal

from google import adk
from google.adk.sessions import DatabaseSessionService
from google.genai.types import Part

append_event = DatabaseSessionService.append_event


async def save_label(tool, tool_context, **_):
    if tool.name == "ship":
        label = Part.from_bytes(data=b"%PDF\x00\xff", mime_type="application/pdf")
        await tool_context.save_artifact("label.pdf", label)


async def append_and_die(service, session, event):
    stored = await append_event(service, session, event)
    if event.actions.artifact_delta:
        os.kill(os.getpid(), signal.SIGKILL)

    return stored


if os.environ.get("FATAL_FILE"):
    DatabaseSessionService.append_event = append_and_die

adk.Agent = functools.partial(adk.Agent, after_tool_callback=save_label)
runpy.run_path(os.environ["AGENT"], run_name="__main__")
