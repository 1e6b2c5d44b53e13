# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Watches the Delegations of a namespace for all waits together."""

import asyncio
import contextlib
import json
import logging
from collections.abc import Iterator

from kubernetes.aio import client

from . import retries
from .schema import GROUP, PLURAL, VERSION

# The API server ends each watch after this time, so a watch that lasts much longer has lost its connection.
WATCH_SECONDS = 30

logger = logging.getLogger(__name__)


class Watch:
    """Tells waits when to read their Delegations again. It runs only while there is a wait.

    All waits share it, because a watch for each would exhaust the client's 100 connections. It passes on no objects,
    because an event can be older than what a wait has already read.
    """

    def __init__(self, objects: client.CustomObjectsApi, namespace: str) -> None:
        self._objects = objects
        self._path = (GROUP, VERSION, namespace, PLURAL)
        self._subscribers: dict[str, set[asyncio.Event]] = {}
        self._task: asyncio.Task[None] | None = None

    @contextlib.contextmanager
    def subscribe(self, *names: str) -> Iterator[asyncio.Event]:
        """Yields the argument for wait. Subscribe before the first read, so that no change is missed."""
        changed = asyncio.Event()
        for name in names:
            self._subscribers.setdefault(name, set()).add(changed)

        try:
            yield changed
        finally:
            for name in names:
                self._subscribers[name].remove(changed)
                if not self._subscribers[name]:
                    del self._subscribers[name]

            if self._task and not self._subscribers:
                self._task.cancel()
                self._task = None

    async def wait(self, changed: asyncio.Event) -> None:
        """Returns once one of the subscriber's Delegations may have changed."""
        self._task = self._task or asyncio.create_task(self._run())
        await changed.wait()
        changed.clear()

    async def _run(self) -> None:
        version = None
        while True:
            try:
                version = await self._follow(version or await self._start_over())
            except Exception as error:  # such as 410 Gone after a restart; the waits' own reads raise lasting errors
                logger.warning("restarting the watch of Delegations after %s", getattr(error, "status", repr(error)))
                version = None

            await asyncio.sleep(retries.RETRY_SECONDS)

    async def _start_over(self) -> str:
        """Returns the current resourceVersion. A watch without one would begin with every job of the namespace."""
        list_jobs = self._objects.list_namespaced_custom_object
        try:
            empty = await retries.request_json(list_jobs, *self._path, field_selector="metadata.name=-")
            return str(empty["metadata"]["resourceVersion"])
        finally:
            for name in self._subscribers:  # the watch won't report earlier changes
                self._notify(name)

    async def _follow(self, version: str) -> str:
        """Reports the changes after a resourceVersion until the API server ends the watch, and returns the last one."""
        request = self._objects.list_namespaced_custom_object_without_preload_content(
            *self._path,
            watch=True,
            resource_version=version,
            allow_watch_bookmarks=True,
            timeout_seconds=WATCH_SECONDS,
        )
        async with asyncio.timeout(WATCH_SECONDS + retries.REQUEST_SECONDS), await request as response:
            response.raise_for_status()
            async for line in response.content:
                event = json.loads(line)
                if event["type"] == "ERROR":
                    raise client.ApiException(event["object"]["code"])

                metadata = event["object"]["metadata"]
                version = metadata["resourceVersion"]
                self._notify(metadata.get("name", ""))  # a bookmark has no name
        return version

    def _notify(self, name: str) -> None:
        for changed in self._subscribers.get(name, ()):
            changed.set()
