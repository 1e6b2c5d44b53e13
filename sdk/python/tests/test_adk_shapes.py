# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs ADK agents of many shapes, with scripted models."""

import asyncio
import dataclasses
import datetime
import decimal
import itertools
import json
import re
import tempfile
import unittest
import uuid
from functools import partial

import httpx
import pydantic
import pytest
from a2a.types import Part
from fastapi.openapi.models import APIKey
from google.adk import Agent, Workflow
from google.adk.agents import LoopAgent, ParallelAgent, SequentialAgent
from google.adk.auth import AuthConfig
from google.adk.events import RequestInput
from google.adk.models import BaseLlm, LlmResponse
from google.adk.tools import FunctionTool, LongRunningFunctionTool, exit_loop
from google.adk.tools.agent_tool import AgentTool
from google.adk.workflow import JoinNode
from google.genai import types
from host import Host
from openai import AsyncOpenAI

from delegation_agent import idempotent, read_only
from delegation_agent.adk import create_app
from delegation_agent.adk.openai import OpenAIChat
from delegation_agent.reports import part_data


class Script(BaseLlm):
    """Chooses its turn by the number of its earlier ones. A turn is a text, a response, or a tool with arguments."""

    model: str = "script"
    turns: list

    async def generate_content_async(self, llm_request, stream=False):
        done = sum(content.role == "model" for content in llm_request.contents)
        turn = self.turns[min(done, len(self.turns) - 1)]
        if callable(turn):
            turn = await turn()

        if isinstance(turn, tuple):
            turn = types.Part.from_function_call(name=turn[0], args=turn[1])
        yield turn if isinstance(turn, LlmResponse) else LlmResponse(content=types.ModelContent(turn))


def agent(name, *turns, **options):
    return Agent(name=name, model=Script(turns=list(turns)), **options)


def clerk(tool, **options):
    return agent("clerk", ("pay", {}), "Paid.", tools=[tool], **options)


def boss(**options):
    return agent("boss", ("clerk", {"request": "Pay"}), "Done.", **options)


def task_clerk(tool, *first_turns):
    return agent("clerk", *first_turns, ("pay", {}), ("finish_task", {"result": "Paid."}), tools=[tool], mode="task")


@read_only
def no_arguments():
    return {}


# In each shape, the tool runs once, and the answer is the second value.
SHAPES = {
    "transfer": (
        lambda tool: agent("boss", ("transfer_to_agent", {"agent_name": "clerk"}), sub_agents=[clerk(tool)]),
        "Paid.",
    ),
    "single turn": (lambda tool: boss(sub_agents=[clerk(tool, mode="single_turn")]), "Done."),
    "task": (lambda tool: boss(sub_agents=[task_clerk(tool)]), "Done."),
    "sequence": (lambda tool: SequentialAgent(name="steps", sub_agents=[clerk(tool), agent("last", "Done.")]), "Done."),
    "parallel": (lambda tool: ParallelAgent(name="both", sub_agents=[clerk(tool)]), "Paid."),
    "loop": (
        lambda tool: LoopAgent(
            name="loop", sub_agents=[clerk(tool), agent("end", ("exit_loop", {}), tools=[exit_loop])]
        ),
        "Paid.",
    ),
    "agent node": (lambda tool: Workflow(name="flow", edges=[("START", clerk(tool))]), "Paid."),
    "tool node": (lambda tool: Workflow(name="flow", edges=[("START", no_arguments, tool)]), '{"state":"paid"}'),
    "AgentTool": (lambda tool: boss(tools=[AgentTool(clerk(tool))]), "Done."),
    "two AgentTools": (
        lambda tool: agent(
            "top", ("boss", {"request": "Pay"}), "Done.", tools=[AgentTool(SHAPES["AgentTool"][0](tool))]
        ),
        "Done.",
    ),
}


class Server(Host):
    """An agent with one task. `build` gets the tool `pay`."""

    def __init__(self, test, build, *, marked=False, gated=False, crashes=False, result=None, **options):
        self.payments = 0
        self.reported_first = True

        async def pay():
            """Pays."""
            self.payments += 1
            await self.poll()
            self.reported_first &= any(call["name"] == "pay" for call, _ in self.calls)
            if crashes:
                self.crash_once()
            return result or {"state": "paid"}

        root = build(FunctionTool(idempotent(pay) if marked else pay, require_confirmation=gated))
        super().__init__(partial(create_app, root), test.enterContext(tempfile.TemporaryDirectory()), **options)
        test.addAsyncCleanup(self.stop)

    async def send(self, *parts, **members):
        if self.task is None:
            await self.start()
        await super().send(*parts, **members)

    async def respond(self, **response):
        """Gives each call of the question the same response."""
        calls = [part_data(part) for part in self.task.status.message.parts if part.HasField("data")]
        replies = [{"id": call["id"], "name": call["name"], "response": response} for call in calls]
        await self.reply(*[Part(data={"struct_value": r}, metadata={"adk_type": "function_response"}) for r in replies])

    @property
    def outcome(self):
        """The task's state, its result or else its message, and the number of payments."""
        return self.state, self.text, self.payments

    @property
    def receipts(self):
        """What the task's history shows as the results of pay."""
        results = [report["response"] for report in self.results if report["name"] == "pay"]
        return [json.loads(result) if isinstance(result, str) else result for result in results]


class Case(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)

    def assert_failed(self, server, cause, payments):
        state, message, paid = server.outcome
        self.assertEqual((state, paid), ("FAILED", payments), message)
        self.assertIn(cause, message)


def looping_clerk(tool, **options):
    return agent("clerk", ("pay", {}), tools=[tool], **options)


class LimitTest(Case):
    def serve(self, build, **options):
        return Server(self, build, max_llm_calls=3, **options)

    async def test_a_loop_fails_the_task_at_the_limit(self):
        shapes = {
            "one agent": looping_clerk,
            "agent node": lambda tool: Workflow(name="flow", edges=[("START", looping_clerk(tool))]),
        }
        for name, build in shapes.items():
            with self.subTest(name):
                server = self.serve(build)

                await server.send()

                self.assert_failed(server, "limit of model calls", payments=3)

    async def test_a_sub_agent_shares_the_count_of_its_supervisor(self):
        shapes = {
            "single turn": lambda tool: boss(sub_agents=[looping_clerk(tool, mode="single_turn")]),
            "task": lambda tool: boss(sub_agents=[looping_clerk(tool, mode="task")]),
            "sequence": lambda tool: SequentialAgent(name="steps", sub_agents=[agent("a", "Go."), looping_clerk(tool)]),
            "parallel": lambda tool: ParallelAgent(name="both", sub_agents=[agent("a", "Go."), looping_clerk(tool)]),
        }
        for name, build in shapes.items():
            with self.subTest(name):
                server = self.serve(build)

                await server.send()

                self.assert_failed(server, "limit of model calls", payments=2)

    async def test_an_agent_tool_has_its_own_count_and_fails_the_task(self):
        server = self.serve(lambda tool: boss(tools=[AgentTool(looping_clerk(tool))]))

        await server.send()

        self.assert_failed(server, "limit of model calls", payments=3)

    async def test_a_reply_restarts_the_count(self):
        server = self.serve(looping_clerk, gated=True)
        await server.send()

        for _ in range(4):
            await server.respond(confirmed=True)

        self.assertEqual(server.outcome, ("INPUT_REQUIRED", "", 4))

    async def test_a_crash_restarts_the_count(self):
        server = self.serve(looping_clerk, marked=True, crashes=True)

        await server.send()

        self.assert_failed(server, "limit of model calls", payments=2 + 3)  # the interrupted call runs twice


class SubAgentTest(Case):
    async def test_a_call_is_reported_before_it_runs(self):
        for name, (build, answer) in SHAPES.items():
            with self.subTest(name):
                server = Server(self, build)

                await server.send()

                self.assertEqual(server.outcome, ("COMPLETED", answer, 1))
                self.assertTrue(server.reported_first)
                self.assertEqual(server.receipts, [{"state": "paid"}])

    async def test_an_approval_is_passed_up(self):
        for name, (build, answer) in SHAPES.items():
            if "AgentTool" in name:
                continue
            with self.subTest(name):
                server = Server(self, build, gated=True)
                await server.send()
                self.assertEqual(server.outcome, ("INPUT_REQUIRED", "", 0))

                await server.respond(confirmed=True)

                self.assertEqual(server.outcome, ("COMPLETED", answer, 1))

    async def test_a_crash_repeats_a_marked_call(self):
        for name, (build, answer) in SHAPES.items():
            with self.subTest(name):
                server = Server(self, build, marked=True, crashes=True)

                await server.send()

                self.assertEqual(server.outcome, ("COMPLETED", answer, 2))

    async def test_a_crash_repeats_a_marked_call_after_its_approval(self):
        for name, (build, answer) in SHAPES.items():
            if "AgentTool" in name:
                continue
            with self.subTest(name):
                server = Server(self, build, marked=True, gated=True, crashes=True)
                await server.send()

                await server.respond(confirmed=True)

                self.assertEqual(server.outcome, ("COMPLETED", answer, 2))

    async def test_a_crash_in_a_call_without_the_mark_fails_the_task(self):
        for name, (build, _) in SHAPES.items():
            with self.subTest(name):
                server = Server(self, build, crashes=True)

                await server.send()

                self.assert_failed(server, "isn't marked as read-only or idempotent", payments=1)

    async def test_an_agent_tool_does_not_repeat_a_call_that_has_returned(self):
        async def crash():
            server.crash_once()

        server = Server(self, lambda tool: boss(tools=[AgentTool(agent("clerk", ("pay", {}), crash, tools=[tool]))]))

        await server.send()

        self.assert_failed(server, "after a call of pay", payments=1)

    async def test_an_approval_inside_an_agent_tool_fails_the_task(self):
        server = Server(self, SHAPES["AgentTool"][0], gated=True)

        await server.send()

        self.assert_failed(server, "Move that agent to sub_agents", payments=0)

    async def test_an_agent_tool_that_hides_its_calls_does_not_run(self):
        server = Server(self, lambda tool: boss(tools=[AgentTool(clerk(tool), include_plugins=False)]))

        await server.send()

        self.assert_failed(server, "include_plugins", payments=0)


@pytest.mark.parametrize("name", SHAPES)
async def test_a_crash_after_any_commit_neither_repeats_nor_skips_work(name, crash_after_commit, serve):
    build, answer = SHAPES[name]

    async def pay():
        """Pays."""
        payments.append(1)
        return {"state": "paid"}

    for number in itertools.count(1):
        payments = []
        host = await serve(partial(create_app, build(FunctionTool(pay, require_confirmation="AgentTool" not in name))))
        crash_after_commit(host, number)

        await host.send()
        if host.state == "INPUT_REQUIRED":
            await host.decide(True)

        if re.search("restarted during|without the result of clerk", host.text):
            assert len(payments) <= 1, number
        else:
            assert (host.state, host.text, len(payments)) == ("COMPLETED", answer, 1), number

        await host.stop()
        if not host.has_crashed:
            break


class QuestionTest(Case):
    async def test_parallel_agents_each_get_their_approval(self):
        def clerks(tool):
            return [clerk(tool), agent("other", ("pay", {}), "Paid.", tools=[tool])]

        def sequence(tool):
            both = ParallelAgent(name="both", sub_agents=clerks(tool))
            return SequentialAgent(name="steps", sub_agents=[both, agent("last", "Done.")])

        def workflow(tool):
            edge = ("START", tuple(clerks(tool)), JoinNode(name="join"), agent("last", "Done."))
            return Workflow(name="flow", edges=[edge])

        for build in (sequence, workflow):
            with self.subTest(build.__name__):
                server = Server(self, build, gated=True)
                await server.send()

                await server.respond(confirmed=True)
                await server.respond(confirmed=True)

                self.assertEqual(server.outcome, ("COMPLETED", "Done.", 2))

    async def test_a_long_running_tool_asks_for_its_result(self):
        def ask():
            """Asks."""

        tools = [LongRunningFunctionTool(ask)]
        server = Server(self, lambda tool: agent("clerk", ("ask", {}), ("pay", {}), "Paid.", tools=[*tools, tool]))
        await server.send()
        self.assertEqual(server.outcome, ("INPUT_REQUIRED", "", 0))

        await server.respond(result="yes")

        self.assertEqual(server.outcome, ("COMPLETED", "Paid.", 1))

    async def test_a_sub_agent_asks_for_a_sign_in(self):
        config = AuthConfig(auth_scheme=APIKey(**{"in": "header", "name": "key"}), credential_key="bank")

        def sign_in(tool_context):
            """Signs in."""
            if not tool_context.get_auth_response(config):
                tool_context.request_credential(config)
            return {}

        def build(tool):
            turns = [("sign_in", {}), ("pay", {}), "Paid."]
            return boss(sub_agents=[agent("clerk", *turns, tools=[sign_in, tool], mode="single_turn")])

        server = Server(self, build)
        await server.send()
        self.assertEqual(server.outcome, ("AUTH_REQUIRED", "", 0))

        scheme = config.auth_scheme.model_dump(mode="json", by_alias=True, exclude_none=True)
        await server.respond(authScheme=scheme, exchangedAuthCredential={"authType": "apiKey", "apiKey": "test"})

        self.assertEqual(server.outcome, ("COMPLETED", "Done.", 1))

    async def test_a_workflow_asks_for_input(self):
        def ask():
            yield RequestInput(message="Which color?")

        def paint(node_input):
            return {"color": node_input}

        server = Server(self, lambda _: Workflow(name="flow", edges=[("START", ask, paint)]))
        await server.send()

        await server.respond(result="red")

        self.assertEqual(server.outcome, ("COMPLETED", '{"color":"red"}', 0))

    async def test_a_task_agent_asks_in_words(self):
        server = Server(self, lambda tool: boss(sub_agents=[task_clerk(tool, "Which invoice?")]))
        await server.send()
        self.assertEqual(server.outcome, ("INPUT_REQUIRED", "Which invoice?", 0))

        await server.reply("17")

        self.assertEqual(server.outcome, ("COMPLETED", "Done.", 1))


class Receipt(pydantic.BaseModel):
    rate: float


@dataclasses.dataclass
class Row:
    day: datetime.date


class ResultTest(Case):
    async def test_any_result_becomes_json(self):
        result = {
            "amount": decimal.Decimal("1.50"),
            "id": uuid.UUID(int=0),
            "model": Receipt(rate=float("nan")),
            "row": Row(datetime.date(2026, 9, 30)),
            "rate": float("nan"),
        }
        want = {
            "amount": "1.50",
            "id": "00000000-0000-0000-0000-000000000000",
            "model": {"rate": None},
            "row": {"day": "2026-09-30"},
            "rate": None,
        }
        for name in ("transfer", "AgentTool"):
            with self.subTest(name):
                server = Server(self, SHAPES[name][0], result=result)

                await server.send()

                self.assertEqual(server.receipts, [want])

    async def test_a_model_that_stops_early_fails_the_task(self):
        half = {"role": "model", "parts": [{"text": "Half"}, {"function_call": {"name": "pay", "args": {}}}]}
        responses = {
            "SAFETY": {"candidates": [{"content": half, "finish_reason": "SAFETY"}]},
            "token limit": {"candidates": [{"content": half, "finish_reason": "MAX_TOKENS"}]},
            "MALFORMED_FUNCTION_CALL": {"candidates": [{"finish_reason": "MALFORMED_FUNCTION_CALL"}]},
            "PROHIBITED_CONTENT": {"prompt_feedback": {"block_reason": "PROHIBITED_CONTENT"}},
        }
        for cause, response in responses.items():
            turn = LlmResponse.create(types.GenerateContentResponse(**response))
            builds = {
                "alone": lambda tool, turn=turn: agent("clerk", turn, tools=[tool]),
                "AgentTool": lambda tool, turn=turn: boss(tools=[AgentTool(agent("clerk", turn, tools=[tool]))]),
            }
            for name, build in builds.items():
                with self.subTest(f"{cause}, {name}"):
                    server = Server(self, build)

                    await server.send()

                    self.assert_failed(server, cause, payments=0)


class OpenAITest(Case):
    def serve(self, finish_reason, **message):
        def respond(request):
            self.request = json.loads(request.content)
            choice = {"index": 0, "finish_reason": finish_reason, "message": {"role": "assistant", **message}}
            return httpx.Response(200, json={"id": "1", "choices": [choice]})

        client = AsyncOpenAI(api_key="none", http_client=httpx.AsyncClient(transport=httpx.MockTransport(respond)))
        return Server(self, lambda tool: Agent(name="clerk", model=OpenAIChat(client=client), tools=[tool]))

    async def test_a_filtered_answer_fails_the_task(self):
        server = self.serve("content_filter", content="Half")

        await server.send()

        self.assert_failed(server, "SAFETY", payments=0)

    async def test_a_refusal_fails_the_task(self):
        server = self.serve("stop", refusal="I can't help with that.")

        await server.send()

        self.assert_failed(server, "SAFETY", payments=0)

    async def test_a_call_with_broken_arguments_does_not_run(self):
        call = {"id": "1", "type": "function", "function": {"name": "pay", "arguments": '{"amount": '}}
        server = self.serve("tool_calls", tool_calls=[call])

        await server.send()

        self.assert_failed(server, "MALFORMED_FUNCTION_CALL", payments=0)

    async def test_a_pdf_is_a_file_and_data_is_text(self):
        server = self.serve("stop", content="Read.")

        await server.send(Part(data={"struct_value": {"order": 17}}), Part(raw=b"%PDF", media_type="application/pdf"))

        file = {"filename": "attachment.pdf", "file_data": "data:application/pdf;base64,JVBERg=="}
        want = [{"type": "text", "text": '{"order":17}'}, {"type": "file", "file": file}]
        self.assertEqual(self.request["messages"][-1]["content"], want)
