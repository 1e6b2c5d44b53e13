# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT with a slow task store, and kills it as soon as a tool calls the shop."""

import asyncio
import os
import runpy
import signal
import sys

import httpx
from a2a.server.tasks import DatabaseTaskStore

save = DatabaseTaskStore.save


async def save_slowly(store, task, context):
    await asyncio.sleep(0.5)
    await save(store, task, context)


async def die(*_args, **_options):
    os.kill(os.getpid(), signal.SIGKILL)


DatabaseTaskStore.save = save_slowly
httpx.AsyncClient.post = die
sys.path.insert(0, os.path.dirname(os.environ["AGENT"]))
runpy.run_path(os.environ["AGENT"], run_name="__main__")
