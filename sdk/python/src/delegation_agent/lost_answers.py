# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Tells an error that leaves a call in doubt from one that the tool's service has answered with."""

from collections.abc import Iterator
from http import HTTPStatus

# These classes, and their subclasses, mean a timeout or a broken connection. They go by name, so that none of their
# libraries has to be installed. A failed connection counts too, because it may not have been the tool's first request.
_LOST_ANSWERS = {
    "CancelledError",  # a timeout around the tool
    "ConnectionError",  # Python, requests
    "TimeoutError",  # Python, urllib3
    "IncompleteRead",  # http.client, urllib3
    "IncompleteReadError",  # asyncio
    "TransportError",  # httpx, httpx2
    "ClientConnectionError",  # aiohttp
    "ClientPayloadError",  # aiohttp
    "ProtocolError",  # urllib3
    "RequestTimeoutError",  # mcp
    "ConnectionClosedError",  # mcp
    "DeadlineExceeded",  # google-api-core
}

# A gateway returns these if it has lost the answer.
_GATEWAY_STATUSES = (HTTPStatus.BAD_GATEWAY, HTTPStatus.GATEWAY_TIMEOUT)


def is_lost_answer(error: BaseException) -> bool:
    return any(_has_lost_class(cause) or _status(cause) in _GATEWAY_STATUSES for cause in _causes(error, set()))


def _has_lost_class(error: BaseException) -> bool:
    return any(base.__name__ in _LOST_ANSWERS for base in type(error).__mro__)


def _status(error: BaseException) -> object:
    """httpx and requests keep the status in a response, and aiohttp and urllib in the error."""
    return getattr(getattr(error, "response", None), "status_code", None) or getattr(error, "status", None)


def _causes(error: BaseException | None, seen: set[int]) -> Iterator[BaseException]:
    if error is None or id(error) in seen:
        return

    seen.add(id(error))
    yield error

    members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    for cause in (error.__cause__, error.__context__, *members):
        yield from _causes(cause, seen)
