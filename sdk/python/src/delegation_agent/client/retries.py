# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Repeats requests to the API server through an outage."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import cast

import aiohttp
from kubernetes.aio import client

from .schema import JSON

RETRY_SECONDS = 1
# The time limit of one request. By default, the client waits five minutes on a silent connection.
REQUEST_SECONDS = 15
# How often a refused request is repeated. A starting API server responds with 403 until it has loaded its roles, and
# that may be the only sign of a restart.
REFUSAL_RETRIES = 10

logger = logging.getLogger(__name__)


async def request[**P, T](method: Callable[P, Awaitable[T]], *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls a method of the Kubernetes client, and repeats it through an outage and the startup that follows."""
    refusals = 0
    while True:
        try:
            async with asyncio.timeout(REQUEST_SECONDS):
                return await method(*args, **kwargs)
        except (client.ApiException, aiohttp.ClientError, OSError) as error:  # TimeoutError is an OSError
            if _is_refusal(error) and refusals < REFUSAL_RETRIES:
                refusals += 1
            elif not _is_outage(error):
                raise
            logger.warning("repeating a request to the API server after %s", getattr(error, "status", repr(error)))

        await asyncio.sleep(RETRY_SECONDS)


async def request_json[**P](method: Callable[P, Awaitable[object]], *args: P.args, **kwargs: P.kwargs) -> JSON:
    """Is request for the methods of CustomObjectsApi, whose results are typed only as object."""
    return cast(JSON, await request(method, *args, **kwargs))


def _is_outage(error: Exception) -> bool:
    if isinstance(error, client.ApiException):
        code: int = error.status
        return code == HTTPStatus.TOO_MANY_REQUESTS or code >= HTTPStatus.INTERNAL_SERVER_ERROR
    return not isinstance(error, aiohttp.ClientConnectorCertificateError)


def _is_refusal(error: Exception) -> bool:
    return isinstance(error, client.ApiException) and error.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
