# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads from a result whether its call has failed, as the operator does for a call that isn't read-only.

internal/expect/testdata/call-outcomes.json has the cases that keep both languages in step.
"""

import json
import re
from collections.abc import Mapping
from typing import Any

from .reports import json_text

_MEMBERS = ("error", "status", "state", "success", "ok")
_NEGATIVE_STATUS = re.compile(r"(^|\b(is|was|been) )(declined|denied|failed|failure|refused|rejected)\b", re.I | re.A)

# This is the response_type with which ADK's ReflectAndRetryToolPlugin reports an exception.
_REFLECTED_ERROR = "ERROR_HANDLED_BY_REFLECT_AND_RETRY_PLUGIN"


def shows_failure(response: Any) -> bool:
    """Takes the member "response" of a call's report, or any value that json_text would turn into that."""
    match response:
        case {"isError": True}:
            return True
        case {"response_type": kind} if kind == _REFLECTED_ERROR:
            return True
        case {"isError": False, "structuredContent": dict(value)} | {"isError": False, "content": [{"text": value}]}:
            return _says_no(_unwrap(value, "result"))
    return _says_no(_unwrap(_unwrap(response, "output"), "result"))


def _unwrap(value: Any, name: str) -> Any:
    return value[name] if isinstance(value, Mapping) and value.keys() == {name} else value


def _says_no(value: Any) -> bool:
    if isinstance(value, str) and value.startswith("Error:"):
        return True

    members = _members(value)
    match members:
        case {"success": False} | {"ok": False}:
            return True
        case {"status": int(code) | float(code)} if 400 <= code < 600:
            return True
        case {"status": str(status)} if status.lower() == "error":
            return True

    states = [state for state in (members.get("status"), members.get("state")) if isinstance(state, str)]
    return bool(members.get("error")) or any(map(_NEGATIVE_STATUS.search, states))


def _members(value: Any) -> dict[str, Any]:
    """Returns an object's members as JSON values. The object may be in a text."""
    if isinstance(value, str) and not any(name in value for name in _MEMBERS):
        return {}
    if isinstance(value, Mapping):
        value = {name: value[name] for name in _MEMBERS if name in value}  # the rest may be large

    try:
        members = json.loads(value if isinstance(value, str) else json_text(value))
    except ValueError, RecursionError:
        return {}
    return members if isinstance(members, dict) else {}
