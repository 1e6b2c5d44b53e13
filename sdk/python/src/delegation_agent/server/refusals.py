# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The errors of the deduplication extension."""

from http import HTTPStatus

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response


class RefusalError(HTTPException):
    """a2a-sdk 1.4 can't give an error our details or a status, but it lets an HTTPException pass to Starlette."""

    def __init__(self, status: HTTPStatus, code: int, reason: str, message_id: str, text: str) -> None:
        super().__init__(status, text, {"Retry-After": "5"} if status == HTTPStatus.TOO_MANY_REQUESTS else None)
        info = {
            "@type": "a2a.delegation.dev/google.rpc.ErrorInfo",
            "domain": "a2a.delegation.dev",
            "reason": reason,
            "metadata": {"messageId": message_id},
        }
        self.error = {"code": code, "message": text, "data": [info]}


def mismatch(message_id: str) -> RefusalError:
    text = "The messageId belongs to another message. Use a new one."
    return RefusalError(HTTPStatus.OK, -32602, "MESSAGE_ID_MISMATCH", message_id, text)


def not_accepting(message_id: str) -> RefusalError:
    text = "The agent is shutting down, or can't save. Send the same message again later."
    return RefusalError(HTTPStatus.TOO_MANY_REQUESTS, -32000, "MESSAGE_AGENT_RESTARTING", message_id, text)


async def respond(request: Request, refusal: Exception) -> Response:
    assert isinstance(refusal, RefusalError)
    body = {"jsonrpc": "2.0", "id": (await request.json()).get("id"), "error": refusal.error}
    return JSONResponse(body, refusal.status_code, refusal.headers)
