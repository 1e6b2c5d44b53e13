# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Builds the same agent in both frameworks, around OpenAI's client and a scripted model."""

import json
import uuid
from functools import partial

import httpx
from fastmcp import Client
from google.adk import Agent
from google.adk.tools import FunctionTool
from google.adk.tools.mcp_tool import McpToolset, StreamableHTTPConnectionParams
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, ToolRetryMiddleware
from langchain.mcp import MCPAdapter
from langchain_openai import ChatOpenAI
from openai import AsyncOpenAI

from delegation_agent import adk, langgraph
from delegation_agent.adk.openai import OpenAIChat

MCP_TIMEOUT = 3


class Model:
    """Chooses its turn by the number of its earlier ones. A turn is a text, or a tool's name with its arguments.

    Each response counts 100 input and 10 output tokens. All calls have the same id, as at some providers.
    """

    def __init__(self, *turns, reports_tokens=True, before_turn=None):
        self.turns = turns
        self.reports_tokens = reports_tokens
        self.before_turn = before_turn
        self.requests = []
        self.client = httpx.AsyncClient(transport=httpx.MockTransport(self.respond))

    async def respond(self, request):
        self.requests.append(json.loads(request.content))
        done = sum(message["role"] == "assistant" for message in self.requests[-1]["messages"])
        if self.before_turn:
            await self.before_turn(done)

        choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "Done."}}
        match self.turns[done : done + 1]:
            case [str(text)]:
                choice["message"]["content"] = text
            case [(name, arguments)]:
                call = {"id": "0", "type": "function", "function": {"name": name, "arguments": json.dumps(arguments)}}
                choice.update(finish_reason="tool_calls", message={"role": "assistant", "tool_calls": [call]})

        usage = {"prompt_tokens": 100, "completion_tokens": 10, "total_tokens": 110} if self.reports_tokens else None
        return httpx.Response(200, json={"id": uuid.uuid4().hex, "model": "m", "choices": [choice], "usage": usage})

    @property
    def last_input(self):
        return json.dumps(self.requests[-1]["messages"])


class Adk:
    @staticmethod
    def chat(model):
        return OpenAIChat(model="m", client=AsyncOpenAI(api_key="none", http_client=model.client, max_retries=0))

    @classmethod
    def agent(cls, model, tools=(), *, gated=(), handles_errors=False, name="shop"):
        """Returns its create_app. `gated` are tools that need an approval."""
        tools = [*tools, *(FunctionTool(tool, require_confirmation=True) for tool in gated)]
        handler = (lambda tool, args, tool_context, error: {"error": "Try again."}) if handles_errors else None
        return partial(
            adk.create_app, Agent(name=name, model=cls.chat(model), tools=tools, on_tool_error_callback=handler)
        )

    @classmethod
    def mcp_agent(cls, model, url, *, trusted=True, **toolset):
        def create_app(**options):
            server = StreamableHTTPConnectionParams(url=url, timeout=MCP_TIMEOUT, sse_read_timeout=MCP_TIMEOUT)
            kind = partial(adk.TrustedMcpToolset, key_argument="key") if trusted else McpToolset
            return cls.agent(model, [kind(connection_params=server, **toolset)])(**options)

        return create_app


class LangGraph:
    @staticmethod
    def chat(model):
        return ChatOpenAI(model="m", api_key="none", http_async_client=model.client, max_retries=0)

    @classmethod
    def agent(cls, model, tools=(), *, gated=(), handles_errors=False, name="shop"):
        middleware = [HumanInTheLoopMiddleware({tool.__name__: True for tool in gated})] if gated else []
        middleware += [ToolRetryMiddleware(initial_delay=0, max_retries=1)] if handles_errors else []
        graph = create_agent(cls.chat(model), [*tools, *gated], middleware=middleware, name=name)
        return partial(langgraph.create_app, graph)

    @classmethod
    def mcp_agent(cls, model, url, *, trusted=True):
        async def build():
            tools = await MCPAdapter(Client(url, timeout=MCP_TIMEOUT)).list_tools()
            return create_agent(cls.chat(model), langgraph.trust_hints(tools, key_argument="key") if trusted else tools)

        return lambda **options: langgraph.create_app(build(), **options)
