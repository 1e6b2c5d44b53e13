# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT, and kills it when a task has stored a reply, but hasn't begun to handle it."""

import os
import runpy
import signal

from delegation_agent.server.supervisor import Supervisor

start = Supervisor.start
started = set()


def start_or_die(supervisor, task_id, *args, **options):
    if task_id in started:
        os.kill(os.getpid(), signal.SIGKILL)

    started.add(task_id)
    start(supervisor, task_id, *args, **options)


Supervisor.start = start_or_die
runpy.run_path(os.environ["AGENT"], run_name="__main__")
