# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Builds the same agents in each framework, around OpenAI's client and a scripted model.

Each class in FRAMEWORKS is a column of the contract suite. Its methods return a create_app.
"""

import itertools
import json
import uuid
from functools import partial

import httpx
from fastmcp import Client
from google.adk import Agent, Workflow
from google.adk.events import RequestInput
from google.adk.tools import FunctionTool
from google.adk.tools.mcp_tool import McpToolset, StreamableHTTPConnectionParams
from google.adk.tools.openapi_tool import OpenAPIToolset
from google.adk.workflow import RetryConfig, node
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, ToolRetryMiddleware
from langchain.mcp import MCPAdapter
from langchain_core.messages import AIMessage
from langchain_core.tools import StructuredTool, ToolException
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import RetryPolicy, interrupt
from openai import AsyncOpenAI

from delegation_agent import adk, idempotent, langgraph
from delegation_agent.adk.openai import OpenAIChat

MCP_TIMEOUT = 3


class Model:
    """Chooses its turn by the number of its earlier ones. A turn is a text, or a tool's name with its arguments.

    A turn that is an HTTP status fails with that.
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
            case [int(status)]:
                return httpx.Response(status, json={"error": {"message": "Try later"}})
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
    RETRIES = RetryConfig(initial_delay=0, jitter=0, max_attempts=3)

    @staticmethod
    def chat(model):
        return OpenAIChat(model="m", client=AsyncOpenAI(api_key="none", http_client=model.client, max_retries=0))

    @classmethod
    def agent(cls, model, tools=(), *, gated=(), handles_errors=False, name="shop", prompt=""):
        """`gated` tools need an approval. With `handles_errors`, the model or a retry goes on after an exception."""
        tools = [*tools, *(FunctionTool(tool, require_confirmation=True) for tool in gated)]
        handler = (lambda tool, args, tool_context, error: {"error": "Try again."}) if handles_errors else None
        agent = Agent(name=name, model=cls.chat(model), tools=tools, instruction=prompt, on_tool_error_callback=handler)
        return partial(adk.create_app, agent)

    @classmethod
    def supervisor(cls, model, inner_model, tools=(), *, gated=()):
        """The model has the tool clerk, which runs a sub-agent."""
        tools = [*tools, *(FunctionTool(tool, require_confirmation=True) for tool in gated)]
        clerk = Agent(name="clerk", model=cls.chat(inner_model), tools=tools, mode="single_turn")
        return partial(adk.create_app, Agent(name="shop", model=cls.chat(model), sub_agents=[clerk]))

    @classmethod
    def api_agent(cls, model, respond):
        """The tool pay sends an HTTP request to `respond`, and the framework makes a result of any error."""
        order = {"name": "order", "in": "query", "schema": {"type": "string"}}
        operation = {"operationId": "pay", "parameters": [order], "responses": {"200": {"description": "Paid."}}}
        spec = {"openapi": "3.0.0", "servers": [{"url": "http://127.0.0.1"}], "paths": {"/pay": {"post": operation}}}
        client = partial(httpx.AsyncClient, transport=httpx.MockTransport(respond))
        tools = OpenAPIToolset(spec_dict=spec, allow_private_network_access=True, httpx_client_factory=client)
        return cls.agent(model, [tools])

    @classmethod
    def step(cls, name, work, mark, *, question=None):
        """Returns a node that awaits `work`. With a question, it asks first, and works only after a yes."""

        async def run(ctx):
            if question and not ctx.resume_inputs:
                yield RequestInput(message=question, interrupt_id=name)
                return
            if not question or ctx.resume_inputs[name] in (True, {"result": True}):
                await work()
            yield "Done."

        return node(mark(run), name=name, rerun_on_resume=True)

    @classmethod
    def agent_step(cls, model, tools):
        return Agent(name="clerk", model=cls.chat(model), tools=tools)

    @classmethod
    def flow(cls, *steps, retries=False, nested=False):
        """Runs the steps in turn. With `nested`, they are in an inner workflow."""
        if nested:
            steps = [Workflow(name="inner", edges=[("START", *steps)])]
        if retries:
            steps = [step.model_copy(update={"retry_config": cls.RETRIES}) for step in steps]
        return partial(adk.create_app, Workflow(name="flow", edges=[("START", *steps)]))

    @classmethod
    def mcp_agent(cls, model, url, *, trusted=True, **toolset):
        def create_app(**options):
            server = StreamableHTTPConnectionParams(url=url, timeout=MCP_TIMEOUT, sse_read_timeout=MCP_TIMEOUT)
            kind = partial(adk.TrustedMcpToolset, key_argument="key") if trusted else McpToolset
            return cls.agent(model, [kind(connection_params=server, **toolset)])(**options)

        return create_app


class LangGraph:
    RETRIES = RetryPolicy(initial_interval=0, jitter=False, retry_on=Exception)

    @staticmethod
    def chat(model):
        return ChatOpenAI(model="m", api_key="none", http_async_client=model.client, max_retries=0)

    @classmethod
    def agent(cls, model, tools=(), *, gated=(), handles_errors=False, name="shop", prompt=None):
        middleware = [HumanInTheLoopMiddleware({tool.__name__: True for tool in gated})] if gated else []
        middleware += [ToolRetryMiddleware(initial_delay=0, max_retries=1)] if handles_errors else []
        graph = create_agent(cls.chat(model), [*tools, *gated], middleware=middleware, name=name, system_prompt=prompt)
        return partial(langgraph.create_app, graph)

    @classmethod
    def supervisor(cls, model, inner_model, tools=(), *, gated=()):
        [inner] = cls.agent(inner_model, tools, gated=gated).args

        @idempotent
        async def clerk(request: str):
            """Asks the clerk."""
            return (await inner.ainvoke({"messages": [request]}))["messages"][-1].text

        return cls.agent(model, [clerk], handles_errors=True)

    @classmethod
    def api_agent(cls, model, respond):
        async def pay(order: str):
            """Pays."""
            try:
                async with httpx.AsyncClient(transport=httpx.MockTransport(respond)) as client:
                    return (await client.post("http://127.0.0.1/pay")).raise_for_status().json()
            except httpx.HTTPError as error:
                raise ToolException("The request has failed.") from error

        return cls.agent(model, [StructuredTool.from_function(coroutine=pay, handle_tool_error=True)])

    @classmethod
    def step(cls, name, work, mark, *, question=None):
        async def run(_state):
            if not question or interrupt(question):
                await work()
            return {"messages": [AIMessage("Done.")]}

        return name, mark(run)

    @classmethod
    def agent_step(cls, model, tools):
        return "clerk", create_agent(cls.chat(model), tools)

    @classmethod
    def flow(cls, *steps, retries=False, nested=False):
        if nested:
            steps = [("inner", cls.flow(*steps).args[0])]

        graph = StateGraph(MessagesState)
        for name, action in steps:
            graph.add_node(name, action, retry_policy=cls.RETRIES if retries else None)
        for first, second in itertools.pairwise([START, *(name for name, _ in steps)]):
            graph.add_edge(first, second)
        return partial(langgraph.create_app, graph.compile())

    @classmethod
    def mcp_agent(cls, model, url, *, trusted=True):
        async def build():
            tools = await MCPAdapter(Client(url, timeout=MCP_TIMEOUT)).list_tools()
            return create_agent(cls.chat(model), langgraph.trust_hints(tools, key_argument="key") if trusted else tools)

        return lambda **options: langgraph.create_app(build(), **options)


FRAMEWORKS = [Adk, LangGraph]
