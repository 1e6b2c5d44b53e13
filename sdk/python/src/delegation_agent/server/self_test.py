# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Proves before an agent serves that the package's hooks see the user's code in the installed framework.

A patch fails at import if its target is gone. But a framework can also keep a name and stop using it, and a crash would
then repeat work in silence.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import partial

from a2a.types import Message, Part, Role, SendMessageRequest

from ..run import Process, Run, current_run
from ..steps import current_step
from ..storage import messages, schema
from ..storage.database import Database
from ..storage.feed import Feed
from ..storage.gate import wait
from .supervisor import begin_run

# Runs a small agent in memory. Each piece of its code calls `witness` with the title of the step that it should be.
type Probe = Callable[[Run, Witness], Awaitable[None]]

_passed: set[Probe] = set()


class HooksError(RuntimeError):
    def __init__(self, problem: str) -> None:
        super().__init__(f"{problem} Install the framework's version that delegation-agent requires.")


class Witness:
    def __init__(self) -> None:
        self.seen: set[str] = set()
        self.missed: set[str] = set()

    def __call__(self, title: str) -> None:
        step = current_step.get()
        (self.seen if step and step.title == title else self.missed).add(title)


async def require_hooks(probe: Probe, titles: set[str]) -> None:
    """Raises HooksError unless each of the probe's steps, which have these titles, is seen whenever it runs."""
    if probe in _passed:
        return

    witness = Witness()
    try:
        await asyncio.create_task(_run(probe, witness))  # in a context of its own
    except Exception as error:
        raise HooksError("The package's hooks don't work with the installed framework.") from error

    if missed := witness.missed | (titles - witness.seen):
        raise HooksError(f"The package's hooks don't see {min(missed)} in their self-test, so work could run twice.")
    _passed.add(probe)


async def _run(probe: Probe, witness: Witness) -> None:
    request = SendMessageRequest(message=Message(message_id="probe", role=Role.ROLE_USER, parts=[Part(text="Probe")]))

    with closing(Database(None)) as database:
        await wait(database.write(schema.prepare))
        accepted = await wait(database.write(partial(messages.accept, caller="", request=request)))
        start = await wait(database.write(partial(begin_run, task_id=accepted.task_id, caller=None)))

        run = Run(start, Process(database, Feed(database)))
        current_run.set(run)
        await probe(run, witness)
