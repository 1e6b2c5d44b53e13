# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT, and kills it when a task has stored a reply, but still requires input."""

import os
import runpy
import signal
import sys

from a2a.server.tasks import DatabaseTaskStore
from a2a.types import TaskState

save = DatabaseTaskStore.save


async def save_and_die(store, task, context):
    await save(store, task, context)

    if task.status.state == TaskState.TASK_STATE_INPUT_REQUIRED and not task.status.HasField("message"):
        os.kill(os.getpid(), signal.SIGKILL)


DatabaseTaskStore.save = save_and_die
sys.path.insert(0, os.path.dirname(os.environ["AGENT"]))
runpy.run_path(os.environ["AGENT"], run_name="__main__")
