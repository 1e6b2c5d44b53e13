# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Tells an error that leaves a call in doubt from one that the tool's service has answered with."""

from collections.abc import Iterator

# These classes, and their subclasses, mean a timeout or a broken connection. They go by name, so that none of their
# libraries has to be installed. A failed connection counts too, because it may not have been the tool's first request.
# The list is frozen. After any other error, the same call still doesn't run again.
_LOST_ANSWERS = {
    "CancelledError",  # a timeout around the tool
    "ConnectionError",  # Python, requests
    "TimeoutError",  # Python, urllib3
    "TimeoutExpired",  # subprocess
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

_SERVER_ERRORS = range(500, 600)  # none of these proves that nothing was done


def is_lost_answer(error: BaseException) -> bool:
    return any(map(_is_lost, _causes(error, set())))


def _is_lost(error: BaseException) -> bool:
    classes = {base.__name__ for base in type(error).__mro__}
    if "RpcError" in classes and callable(code := getattr(error, "code", None)):
        return getattr(code(), "name", None) == "DEADLINE_EXCEEDED"

    return not classes.isdisjoint(_LOST_ANSWERS) or _status(error) in _SERVER_ERRORS


def _status(error: BaseException) -> int | None:
    """httpx, requests and botocore keep the HTTP status in a response, and other clients in the error."""
    match getattr(error, "response", None):
        case object(status_code=int(status)) | {"ResponseMetadata": {"HTTPStatusCode": int(status)}}:
            return status

    statuses = (getattr(error, name, None) for name in ("status", "status_code", "http_status", "code"))
    return next((status for status in statuses if isinstance(status, int)), None)


def _causes(error: BaseException | None, seen: set[int]) -> Iterator[BaseException]:
    if error is None or id(error) in seen:
        return

    seen.add(id(error))
    yield error

    members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    for cause in (error.__cause__, error.__context__, *members):
        yield from _causes(cause, seen)
