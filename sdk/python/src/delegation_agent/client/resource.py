# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Creates, reads and waits for the Delegations of one namespace."""

from collections.abc import Callable
from http import HTTPStatus

from kubernetes.aio import client

from .errors import Unsuccessful
from .retries import request_json
from .schema import GROUP, JSON, PLURAL, VERSION
from .watch import Watch


class Resource:
    """Passes Delegations as JSON. A call for one that doesn't exist raises Unsuccessful with the reason NotFound."""

    def __init__(self, api: client.ApiClient, namespace: str) -> None:
        self._objects = client.CustomObjectsApi(api)
        self._path = (GROUP, VERSION, namespace, PLURAL)
        self._watch = Watch(self._objects, namespace)

    async def create_or_get(self, name: str, spec: JSON, user: str | None) -> JSON:
        body = {
            "apiVersion": f"{GROUP}/{VERSION}",
            "kind": "Delegation",
            "metadata": {"name": name},
            "spec": spec,
        }
        # An admission policy requires the author to be the user who makes the request.
        headers = {} if user is None else {"Impersonate-User": user}

        create = self._objects.create_namespaced_custom_object
        try:
            return await request_json(create, *self._path, body, field_validation="Strict", _headers=headers)
        except client.ApiException as error:
            if error.status != HTTPStatus.CONFLICT:
                raise
            return await self.get(name)

    async def get(self, name: str) -> JSON:
        found = await self.find(name)
        if found is None:
            raise Unsuccessful(name, "NotFound", "it was deleted, or has never existed")
        return found

    async def find(self, name: str) -> JSON | None:
        try:
            return await request_json(self._objects.get_namespaced_custom_object, *self._path, name)
        except client.ApiException as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return None

    async def select(self, field_selector: str) -> list[JSON]:
        found = await request_json(
            self._objects.list_namespaced_custom_object, *self._path, field_selector=field_selector
        )
        return list(found["items"])

    async def wait_until(self, name: str, is_done: Callable[[JSON], bool], *required: str) -> JSON:
        """Reads a Delegation after each change, until it is done. Raises if it or a required one is deleted."""
        with self._watch.subscribe(name, *required) as changed:
            while True:
                delegation = await self.get(name)
                if is_done(delegation):
                    return delegation

                for other in required:  # a reply would wait for its deleted job to return
                    await self.get(other)
                await self._watch.wait(changed)
