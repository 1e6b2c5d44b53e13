# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A model for OpenAI's chat completions. Use it instead of OpenAILlm."""

import json
from collections.abc import AsyncGenerator
from functools import cached_property
from typing import Any

from google.adk.integrations.openai import OpenAILlm
from google.adk.models import LlmRequest, LlmResponse
from google.genai.types import FinishReason
from openai import AsyncOpenAI
from openai.resources.chat import AsyncCompletions
from openai.types.chat import ChatCompletionMessage, ChatCompletionMessageCustomToolCall


class OpenAIChat(OpenAILlm):
    """Corrects OpenAILlm of ADK 2.17.

    That class sends every file as an image, drops a refusal, and runs a call without arguments if they aren't JSON.
    This one never streams, because it checks each response as a whole.
    """

    @cached_property
    def _openai_client(self) -> AsyncOpenAI:
        client = super()._openai_client
        client.chat.completions = _Completions(client)  # type: ignore[misc]  # replaces a cached property
        return client

    async def generate_content_async(
        self, llm_request: LlmRequest, stream: bool = False
    ) -> AsyncGenerator[LlmResponse]:
        try:
            async for response in super().generate_content_async(llm_request, stream=False):
                yield response
        except _UnusableResponseError as error:
            yield LlmResponse(finish_reason=error.reason, error_code=error.reason)


class _UnusableResponseError(Exception):
    def __init__(self, reason: FinishReason) -> None:
        self.reason = reason


class _Completions(AsyncCompletions):
    # One signature replaces the library's overloads, because ADK always passes a list and never streams here.
    async def create(self, *, messages: list[Any], **request: Any) -> Any:  # type: ignore[override]
        for message in messages:
            if isinstance(message.get("content"), list):
                message["content"] = [_as_file_unless_image(part) for part in message["content"]]

        response = await super().create(messages=messages, **request)
        for choice in response.choices or []:
            if choice.finish_reason != "length":  # the better explanation for half a call
                _check(choice.message)
        return response


def _as_file_unless_image(part: dict[str, Any]) -> dict[str, Any]:
    url = part.get("image_url", {}).get("url", "")
    if not url.startswith("data:") or url.startswith("data:image/"):
        return part

    # ADK has dropped the file's name.
    filename = "attachment.pdf" if url.startswith("data:application/pdf") else "attachment"
    return {"type": "file", "file": {"filename": filename, "file_data": url}}


def _check(message: ChatCompletionMessage) -> None:
    if message.refusal:
        raise _UnusableResponseError(FinishReason.SAFETY)

    try:
        for call in message.tool_calls or []:
            if not isinstance(call, ChatCompletionMessageCustomToolCall):
                json.loads(call.function.arguments or "{}")
    except json.JSONDecodeError as error:
        raise _UnusableResponseError(FinishReason.MALFORMED_FUNCTION_CALL) from error
