# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Converts between the parts of an A2A message and what a model or a tool handles."""

import base64
import mimetypes
from typing import Any, TypeGuard

from a2a.types import Artifact, Message, Part
from langchain_core.messages import HumanMessage, ToolMessage

from ..errors import TaskError
from ..reports import json_text, part_data

# The media types that a model gets as attachments, and LangChain's type of content block for each.
ATTACHMENTS = {
    "application/pdf": "file",
    "image/gif": "image",
    "image/jpeg": "image",
    "image/png": "image",
    "image/webp": "image",
}


def human_message(message: Message) -> HumanMessage:
    """Returns a user's message for the model. Its content is a string unless it has attachments."""
    attachments: list[str | dict[str, Any]] = [_attachment(part) for part in message.parts if _is_attachment(part)]
    if not attachments:
        return HumanMessage(message_text(message))

    text = message_text(message)
    return HumanMessage([{"type": "text", "text": text}, *attachments] if text else attachments)


def message_text(message: Message) -> str:
    """Returns all parts but the attachments as text."""
    return "\n".join(_part_text(part) for part in message.parts if not _is_attachment(part))


def file_artifacts(call_id: str, result: ToolMessage) -> list[Artifact]:
    """Returns an artifact for each content block with base64 data in a tool's result, or in that result's artifact."""
    values = (result.content, result.artifact)
    blocks = [block for value in values for block in (value if isinstance(value, list) else [value])]
    files = [block for block in blocks if _is_file(block)]

    return [_artifact(f"{call_id}/{index}", result.name or "file", block) for index, block in enumerate(files)]


def _is_file(block: object) -> TypeGuard[dict[str, Any]]:
    return isinstance(block, dict) and block.get("type") in ("file", "image", "audio", "video") and "base64" in block


def _artifact(artifact_id: str, tool: str, block: dict[str, Any]) -> Artifact:
    """With a fixed id, a call that runs again replaces its file."""
    media_type = block.get("mime_type") or "application/octet-stream"
    given_name = block.get("filename") or block.get("extras", {}).get("filename")
    name = given_name or tool + (mimetypes.guess_extension(media_type) or "")

    part = Part(raw=base64.b64decode(block["base64"]), media_type=media_type, filename=name)
    return Artifact(artifact_id=artifact_id, name=name, parts=[part])


def _is_attachment(part: Part) -> bool:
    return part.HasField("raw") and part.media_type in ATTACHMENTS


def _attachment(part: Part) -> dict[str, Any]:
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
