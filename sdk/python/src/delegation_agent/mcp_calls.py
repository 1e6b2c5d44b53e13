# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Sees whether an MCP server has answered. It wraps ClientSession.call_tool, which both frameworks use.

Both turn a lost answer into a result for the model. The MCP SDK has middleware, but neither framework passes any to it.
"""

from collections.abc import Awaitable, Callable
from types import ModuleType
from typing import Any

from wrapt import when_imported
lazy from mcp import ClientSession, MCPError
lazy from mcp.shared.exceptions import SessionNotFoundError
lazy from mcp.types import INVALID_PARAMS, URL_ELICITATION_REQUIRED

from .patches import patch
from .run import Run, current_run
from .steps import Step, current_step, idempotency_key


def require_server(run: Run, call: Step) -> None:
    """Has the task fail after an MCP tool's error that no server has sent. The model would go on without the tool."""
    if not call.has_reached_mcp_server:
        run.fail_later(f"The agent can't reach the MCP server for {call.title}. Check the server and its credentials.")


async def _call_tool(
    call_tool: Callable[..., Awaitable[Any]],
    session: ClientSession,
    name: str,
    arguments: dict[str, Any] | None = None,
    *args: Any,
    **options: Any,
) -> Any:
    step = current_step.get()
    if step is None:
        return await call_tool(session, name, arguments, *args, **options)

    # ADK 2.17 sends a call again after some errors of its session.
    if step.doubt:
        current_run.get().fail(step.doubt)
    if step.mark.key_argument:
        arguments = {**(arguments or {}), step.mark.key_argument: idempotency_key()}

    step.has_reached_mcp_server = True
    try:
        return await call_tool(session, name, arguments, *args, **options)
    except BaseException as error:  # both frameworks cancel this call if the connection's own task fails
        if step.lost_by is None and not _is_refusal(error):
            step.lost_by = error
        raise


def _is_refusal(error: BaseException) -> bool:
    """No other code proves anything, because mcp 2.4 makes them up for a gateway's 404, its 504 or its HTML page."""
    if isinstance(error, SessionNotFoundError):
        return True
    return isinstance(error, MCPError) and error.code in (INVALID_PARAMS, URL_ELICITATION_REQUIRED)


@when_imported("mcp")  # the SDK takes 30 MiB, which an agent without MCP tools can save
def _watch(mcp: ModuleType) -> None:
    patch(mcp.ClientSession, "call_tool")(_call_tool)
