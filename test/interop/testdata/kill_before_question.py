# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the program in AGENT, and kills it just before it stores its second question.

At that moment the framework has recorded the question, but the task still ends with the reply to the previous one.
"""

import os
import runpy
import signal

from a2a.types import TaskState

from delegation_agent.run import Run

publish = Run.publish


def publish_or_die(run, update):
    is_asking = hasattr(update, "status") and update.status.state == TaskState.TASK_STATE_INPUT_REQUIRED
    if is_asking and run.message.message_id != run.task.history[0].message_id:
        os.kill(os.getpid(), signal.SIGKILL)

    return publish(run, update)


Run.publish = publish_or_die
runpy.run_path(os.environ["AGENT"], run_name="__main__")
