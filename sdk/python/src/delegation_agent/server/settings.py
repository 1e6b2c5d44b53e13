# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The settings that depend on where an agent runs."""

import math
import os
import re
from dataclasses import dataclass, field
from pathlib import Path

_SERVICE_ACCOUNT_NAMESPACE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
_RESOLVER = Path("/etc/resolv.conf")


def is_in_pod() -> bool:
    return bool(os.environ.get("KUBERNETES_SERVICE_HOST"))


def _text(name: str, default: str = "") -> str:
    """A value from a Secret or a file often ends with a newline."""
    return os.environ.get(name, "").strip() or default


def _number(name: str, default: int, maximum: float = math.inf) -> float:
    text = _text(name, str(default))
    if not (text.replace(".", "", 1).isdecimal() and float(text) <= maximum):
        raise SystemExit(f"{name} is {text!r}. Set it to a number, such as {default}.")
    return float(text)


def _namespaces() -> list[str]:
    if names := _text("NAMESPACES").replace(",", " ").split():
        return names
    if not is_in_pod():
        return ["*"]
    if _SERVICE_ACCOUNT_NAMESPACE.exists():
        return [_SERVICE_ACCOUNT_NAMESPACE.read_text().strip()]

    # The kubelet gives a pod a search domain such as shop.svc.cluster.local.
    if _RESOLVER.exists() and (match := re.search(r"^search[ \t]+([a-z0-9-]+)\.svc\.", _RESOLVER.read_text(), re.M)):
        return [match[1]]

    raise SystemExit("The pod doesn't know its namespace. Set NAMESPACES to those that may use the agent, or to *.")


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The defaults come from the environment variables with the same names in capitals, except for `task_file`."""

    host: str = field(default_factory=lambda: _text("HOST", "127.0.0.1"))
    port: int = field(default_factory=lambda: int(_number("PORT", 8000, maximum=65535)))
    # The address that the card advertises. If it is empty, that is http://HOST:PORT.
    public_url: str = field(default_factory=lambda: _text("PUBLIC_URL"))
    # The directory of the agent's files.
    data: Path = field(default_factory=lambda: Path(_text("DATA", ".")))
    # The SQLite file of the tasks, if it isn't tasks.db in that directory.
    task_file: Path | None = None
    # The namespaces whose RemoteAgents may use the agent, or "*". In a pod, the default is its own.
    namespaces: list[str] = field(default_factory=_namespaces)
    # A job may have been canceled while the agent was down. The operator repeats that at least every 30 seconds.
    resume_delay_seconds: float = field(default_factory=lambda: _number("RESUME_DELAY_SECONDS", 45))
    # How long a step waits for an MCP server that can't be reached, before its task fails.
    mcp_wait_seconds: float = field(default_factory=lambda: _number("MCP_WAIT_SECONDS", 300))

    def __post_init__(self) -> None:
        if self.public_url and not self.public_url.startswith(("http://", "https://")):
            raise SystemExit(f"PUBLIC_URL is {self.public_url!r}. Begin it with http:// or https://.")

    @property
    def url(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.public_url.rstrip("/") or f"http://{host}:{self.port}"
