# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The parts and keys by which a task tells a client what it has done. docs/extension.md defines them."""

import json
import re
import uuid
from typing import Any

from a2a.types import Message, Part, Role, Task
from google.protobuf.json_format import MessageToDict
from google.protobuf.struct_pb2 import Value
from pydantic_core import to_json

READ_ONLY_KEY = "readOnly"  # in the metadata of a call's part
UNSENT_KEY = "unsent"  # in the metadata of a result's part
TOKEN_USAGE_KEY = "https://a2a.delegation.dev/token-usage"  # in a task's metadata

_MAX_EXACT_INTEGER = 2**53  # protobuf stores every number as a float

type Report = dict[str, Any]


def call_part(report: Report, *, read_only: bool) -> Part:
    """Returns the part that announces a call. The report has its "id", "name" and "args"."""
    part = Part(data=_value(report), metadata={"type": "tool_call"})
    if read_only:
        part.metadata[READ_ONLY_KEY] = True
    return part


def result_part(report: Report) -> Part:
    """Returns the part that closes a call. The report has its "id", "name" and "response"."""
    return Part(data=_value(report), metadata={"type": "tool_result"})


def unsent_part(call_id: str, name: str, cause: str) -> Part:
    """Returns the part that withdraws a call which provably hasn't run. A client that doesn't know it sees an error."""
    part = result_part({"id": call_id, "name": name, "response": {"error": cause}})
    part.metadata[UNSENT_KEY] = True
    return part


def doubt_part(title: str) -> Part:
    """Returns a call that never gets a result. It stands for work that may be done, and that no call shows.

    The operator lists only plain names, so "the node pay" becomes "node:pay".
    """
    name = re.sub(r"[^\w.:/-]", "-", title.removeprefix("the ").replace(" ", ":", 1), flags=re.ASCII)[:128]
    return call_part({"id": "", "name": name}, read_only=False)


def agent_message(task: Task, parts: list[Part]) -> Message:
    message_id = str(uuid.uuid4())
    return Message(
        message_id=message_id, task_id=task.id, context_id=task.context_id, role=Role.ROLE_AGENT, parts=parts
    )


def data_part(data: object) -> Part:
    return Part(data=_value(data))


def tool_reports(task: Task) -> list[tuple[str, Report]]:
    """Returns the kind, "tool_call", "tool_result" or "unsent", and the content of each such part in a task."""
    parts = [part for message in task_messages(task) if message.role == Role.ROLE_AGENT for part in message.parts]
    return [(_kind(part), part_data(part)) for part in parts if _is_report(part)]


def task_messages(task: Task) -> list[Message]:
    """A status message moves to the history only at the next update."""
    return [*task.history, task.status.message]


def json_text(value: object) -> str:
    """Returns any value as JSON, including a date, a Decimal, a UUID, a Pydantic model, a dataclass and NaN."""
    return to_json(value, inf_nan_mode="strings", bytes_mode="base64", fallback=str).decode()


def part_data(part: Part) -> Any:
    """Returns the value of a data part, in which 17 would otherwise be 17.0."""
    return json.loads(json.dumps(MessageToDict(part.data)), parse_float=parse_number)


def parse_number(text: str) -> int | float:
    number = float(text)
    return int(number) if number.is_integer() else number


def _kind(report: Part) -> str:
    return UNSENT_KEY if UNSENT_KEY in report.metadata else str(report.metadata["type"])


def _is_report(part: Part) -> bool:
    return "type" in part.metadata and part.metadata["type"] in ("tool_call", "tool_result")


def _value(data: object) -> Value:
    """Turns an integer that a float would round into a string, so that an approver never sees another number."""

    def parse_integer(text: str) -> int | str:
        return int(text) if abs(int(text)) <= _MAX_EXACT_INTEGER else text

    value = Value()
    value.struct_value.update(json.loads(json_text(data), parse_int=parse_integer))
    return value
