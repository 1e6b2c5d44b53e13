# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Investigates an alert. Its tools are read-only, so a report on a broken pod succeeds."""

import asyncio
import json
import subprocess
from typing import Any

from google.adk import Agent

from delegation_agent import read_only
from delegation_agent.adk import serve
from delegation_agent.adk.openai import OpenAIChat


async def kubectl(*arguments: str) -> dict[str, Any]:
    command = ["kubectl", *arguments]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, timeout=60, check=False)
    return {"error": done.stderr} if done.returncode else {"text": done.stdout}


@read_only
async def get_pod(namespace: str, name: str) -> dict[str, Any]:
    """Returns the status of a pod."""
    result = await kubectl("get", "pod", "--output=json", f"--namespace={namespace}", "--", name)
    return result if "error" in result else json.loads(result["text"])["status"]


@read_only
async def read_log(namespace: str, name: str) -> dict[str, Any]:
    """Returns the end of a pod's log."""
    result = await kubectl("logs", "--tail=200", f"--namespace={namespace}", "--", f"pod/{name}")

    # A broken pod often has no log, which is a finding. In an object, so is a log that begins with "Error:".
    return {"unavailable": result["error"]} if "error" in result else result


agent = Agent(name="investigator", model=OpenAIChat(model="gpt-4o-mini"), tools=[get_pod, read_log])

if __name__ == "__main__":
    serve(agent)
