# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT, and kills it as soon as a tool calls the shop."""

import asyncio
import os
import runpy
import signal

import httpx


async def die(*_args, **_options):
    await asyncio.sleep(1)  # for the response to the job's message
    os.kill(os.getpid(), signal.SIGKILL)


httpx.AsyncClient.post = die
runpy.run_path(os.environ["AGENT"], run_name="__main__")
