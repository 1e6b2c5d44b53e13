# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads what an agent has sent from a status and its ConfigMaps, and checks it against its digest."""

import base64
import hashlib
from http import HTTPStatus

from kubernetes.aio import client

from .errors import ContentMissing
from .retries import request
from .schema import JSON


class ArtifactReader:
    def __init__(self, api: client.ApiClient, namespace: str) -> None:
        self._core = client.CoreV1Api(api)
        self._namespace = namespace

    async def read(self, artifact: JSON) -> str:
        """Returns the whole text of an entry of a job's or a question's artifacts, or raises ContentMissing."""
        name = artifact["name"]
        if artifact.get("truncated") or artifact.get("expired") or "location" in artifact:
            raise ContentMissing(f"{name} is truncated, has expired, or is in a bucket")

        chunks = [await self._read_chunk(ref) for ref in artifact.get("configMapRefs", [])]
        content = str(artifact.get("text", "")).encode() + b"".join(chunks)
        # An editor can replace a ConfigMap, but not the digest in the status.
        if artifact.get("digest") != f"sha256:{hashlib.sha256(content).hexdigest()}":
            raise ContentMissing(f"{name} isn't stored as the agent sent it")

        try:
            return content.decode()
        except UnicodeDecodeError:
            raise ContentMissing(f"{name} isn't text") from None

    async def _read_chunk(self, ref: JSON) -> bytes:
        try:
            config_map = await request(self._core.read_namespaced_config_map, ref["name"], self._namespace)
        except client.ApiException as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            raise ContentMissing(f"the ConfigMap {ref['name']} was deleted") from None

        binary_data = config_map.binary_data or {}
        if ref["key"] in binary_data:
            return base64.b64decode(binary_data[ref["key"]])
        return (config_map.data or {}).get(ref["key"], "").encode()


def require_all_parts(results: JSON) -> None:
    if "omittedArtifacts" in results:
        raise ContentMissing(results["omittedArtifacts"]["message"])
