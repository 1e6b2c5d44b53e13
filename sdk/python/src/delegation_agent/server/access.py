# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Decides who may call the agent."""

import hashlib

from starlette.authentication import AuthenticationBackend
from starlette.datastructures import Headers
from starlette.middleware import Middleware
from starlette.middleware.authentication import AuthenticationMiddleware
from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send


def unauthorized(*_details: object) -> Response:
    return PlainTextResponse("Send valid credentials.", 401)


def access_middleware(namespaces: list[str], authentication: AuthenticationBackend | None) -> list[Middleware]:
    middleware = []
    if "*" not in namespaces:
        middleware.append(Middleware(_NamespaceCheck, namespaces))
    if authentication:
        middleware.append(Middleware(AuthenticationMiddleware, authentication, on_error=unauthorized))
    return middleware


class _NamespaceCheck:
    """Refuses the operator's calls for the RemoteAgents of other namespaces.

    A request without the header isn't the operator's. Only a NetworkPolicy or authentication keeps those out.
    """

    def __init__(self, app: ASGIApp, namespaces: list[str]) -> None:
        self._app = app
        self._digests = {hashlib.sha256(name.encode()).hexdigest()[:32] for name in namespaces}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        digests = Headers(scope=scope).getlist("X-A2a-Namespace-Digest") if scope["type"] == "http" else []
        if self._digests.issuperset(digests):
            await self._app(scope, receive, send)
            return

        cause = "The RemoteAgent's namespace isn't among the agent's NAMESPACES."
        await PlainTextResponse(cause, 403, {"X-A2a-Namespace-Refused": "true"})(scope, receive, send)
