# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Converts between the parts of an A2A message and what a model reads."""

import base64
import json

from a2a.helpers import get_data_parts
from a2a.types import Message, Part
from langchain_core.messages import HumanMessage
from pydantic_core import to_json

from .errors import TaskError

# The media types that a model gets as attachments, and LangChain's type of content block for each.
ATTACHMENTS = {
    "application/pdf": "file",
    "image/gif": "image",
    "image/jpeg": "image",
    "image/png": "image",
    "image/webp": "image",
}


def json_text(value: object) -> str:
    """Returns any value as JSON, including a date, a Decimal, a UUID, a Pydantic model, a dataclass and NaN."""
    return to_json(value, inf_nan_mode="strings", bytes_mode="base64", fallback=str).decode()


def part_data(part: Part) -> object:
    """Returns the value of a data part. Protobuf stores every number as a float, so 17 would otherwise be 17.0."""

    def parse_number(text: str) -> int | float:
        number = float(text)
        return int(number) if number.is_integer() else number

    [value] = get_data_parts([part])
    return json.loads(json.dumps(value), parse_float=parse_number)


def human_message(message: Message) -> HumanMessage:
    """Returns a user's message for the model. Its content is a string unless it has attachments."""
    attachments: list[str | dict] = [_attachment(part) for part in message.parts if _is_attachment(part)]
    if not attachments:
        return HumanMessage(message_text(message))

    text = message_text(message)
    return HumanMessage([{"type": "text", "text": text}, *attachments] if text else attachments)


def message_text(message: Message) -> str:
    """Returns all parts but the attachments as text."""
    return "\n".join(_part_text(part) for part in message.parts if not _is_attachment(part))


def _is_attachment(part: Part) -> bool:
    return part.HasField("raw") and part.media_type in ATTACHMENTS


def _attachment(part: Part) -> dict:
    kind = ATTACHMENTS[part.media_type]
    block = {"type": kind, "mime_type": part.media_type, "base64": base64.b64encode(part.raw).decode()}

    # OpenAI's API requires a name for a file.
    return {**block, "filename": part.filename or "attachment.pdf"} if kind == "file" else block


def _part_text(part: Part) -> str:
    if part.HasField("data"):
        return json_text(part_data(part))

    try:
        text = part.text or part.url or part.raw.decode()
    except UnicodeDecodeError:
        raise TaskError("The model can't read one of the files. Send it as UTF-8 text, a PDF or an image.") from None

    return f"{part.filename}:\n{text}" if part.filename else text
