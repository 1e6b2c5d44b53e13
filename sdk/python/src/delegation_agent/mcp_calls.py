# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Sees whether a call has reached its MCP server, and whether the server has answered.

Both frameworks turn any of these failures into a result for the model. The MCP SDK has middleware, but neither
framework passes any to it.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from types import ModuleType
from typing import Any

from wrapt import when_imported
lazy import httpx2
lazy from mcp import ClientSession, MCPError
lazy from mcp.client import streamable_http
lazy from mcp.shared._per_request_error import PerRequestError
lazy from mcp.shared.exceptions import SessionNotFoundError
lazy from mcp.types import INVALID_PARAMS, URL_ELICITATION_REQUIRED

from .patches import patch
from .repeats import idempotency_key
from .run import current_run
from .steps import current_step

_NOT_CONNECTED = 0  # in place of an HTTP status


@dataclass
class Exchange:
    """One attempt of a framework's own code to call an MCP tool, or to list a server's tools."""

    arrivals: int = 0  # the number of calls that may have arrived
    is_denied: bool = False  # the server has refused the credentials


current_exchange: ContextVar[Exchange | None] = ContextVar("current_exchange", default=None)

# The outcome of each HTTP request for the current call, or None while it is unknown. The first is the call itself.
_statuses: ContextVar[list[int | None]] = ContextVar("statuses")


async def _call_tool(
    call_tool: Callable[..., Awaitable[Any]],
    session: ClientSession,
    name: str,
    arguments: dict[str, Any] | None = None,
    *args: Any,
    **options: Any,
) -> Any:
    step = current_step.get()
    if step is None or not step.is_call:
        return await call_tool(session, name, arguments, *args, **options)

    # ADK 2.18 sends a call again after some errors of its session.
    if step.doubt:
        current_run.get().fail(step.doubt)
    if step.mark.key_argument:
        arguments = {**(arguments or {}), step.mark.key_argument: idempotency_key()}

    # Without an exchange, the user's own tool makes the call, and may have done other work before.
    exchange = current_exchange.get() or Exchange(arrivals=1)
    exchange.arrivals += 1

    statuses: list[int | None] = []
    try:
        with _statuses.set(statuses):
            return await call_tool(session, name, arguments, *args, **options)
    except BaseException as error:  # both frameworks cancel this call if the connection's own task fails
        if _is_unsent(error, statuses):
            exchange.arrivals -= 1
        elif _is_refusal(error):
            step.was_refused = exchange.arrivals == 1
        else:
            step.lost_by = step.lost_by or error
        raise


@asynccontextmanager
async def _send(
    send: Callable[..., AbstractAsyncContextManager[Any]], client: Any, method: str, *args: Any, **options: Any
) -> AsyncIterator[Any]:
    """mcp 2.4 makes the same error of a 401 and a 503, and ends all calls of a session if one can't connect."""
    exchange = current_exchange.get() if method == "POST" else None
    statuses = _statuses.get([])
    index = len(statuses)
    statuses.append(None)

    async with AsyncExitStack() as stack:
        try:
            response = await stack.enter_async_context(send(client, method, *args, **options))
        except (httpx2.ConnectError, httpx2.ConnectTimeout) as error:
            statuses[index] = _NOT_CONNECTED
            if exchange is None:
                raise
            raise PerRequestError("The MCP server can't be reached.") from error

        statuses[index] = response.status_code
        if exchange:
            exchange.is_denied = response.status_code in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
        yield response


def _is_unsent(error: BaseException, statuses: list[int | None]) -> bool:
    """A gateway's 403 or 503 is no proof, because it may stand for the response of a call that has run."""
    if statuses == [HTTPStatus.NOT_FOUND]:
        return isinstance(error, SessionNotFoundError)
    return statuses in ([_NOT_CONNECTED], [HTTPStatus.UNAUTHORIZED])


def _is_refusal(error: BaseException) -> bool:
    """No other code proves anything, because mcp 2.4 makes them up for a gateway's 404, its 504 or its HTML page."""
    return isinstance(error, MCPError) and error.code in (INVALID_PARAMS, URL_ELICITATION_REQUIRED)


@when_imported("mcp")  # the SDK takes 30 MiB, which an agent without MCP tools can save
def _watch(mcp: ModuleType) -> None:
    patch(mcp.ClientSession, "call_tool")(_call_tool)
    patch(streamable_http, "stream_within_origin")(_send)
