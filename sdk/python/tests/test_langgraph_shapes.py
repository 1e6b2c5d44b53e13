# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs graphs of many shapes, with scripted models."""

import asyncio
import dataclasses
import datetime
import decimal
import json
import tempfile
import unittest
import uuid
from functools import partial

import httpx
import pydantic
from a2a.types import Part, TaskState
from host import Host
from langchain.agents import create_agent
from langchain.agents.middleware import (
    HumanInTheLoopMiddleware,
    ModelCallLimitMiddleware,
    ToolCallLimitMiddleware,
    before_model,
)
from langchain.agents.structured_output import ProviderStrategy, ToolStrategy
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

from delegation_agent import idempotent
from delegation_agent.langgraph import create_app
from delegation_agent.reports import tool_reports


class Receipt(pydantic.BaseModel):
    """What became of a payment."""

    state: str


@dataclasses.dataclass
class Record:
    state: str


def says(text, finish_reason="stop", **fields):
    return {"finish_reason": finish_reason, "message": {"role": "assistant", "content": text, **fields}}


def calls(*names, arguments="{}"):
    functions = [{"name": name, "arguments": arguments} for name in names]
    tool_calls = [{"id": uuid.uuid4().hex, "type": "function", "function": function} for function in functions]
    return says(None, "tool_calls", tool_calls=tool_calls)


def chain(*nodes):
    return StateGraph(MessagesState).add_sequence(nodes).add_edge(START, nodes[0][0])


class AdapterTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.payments = 0
        self.result = {"state": "paid"}
        self.requests = []

        @tool
        def pay():
            """Pays."""
            self.payments += 1
            return self.result

        self.pay = pay

    def model(self, *choices):
        """Returns OpenAI's client with an API that responds with each choice in turn."""
        remaining = list(choices)

        def respond(request):
            self.requests.append(json.loads(request.content))
            return httpx.Response(200, json={"id": uuid.uuid4().hex, "model": "m", "choices": [remaining.pop(0)]})

        transport = httpx.MockTransport(respond)
        clients = {
            "http_client": httpx.Client(transport=transport),
            "http_async_client": httpx.AsyncClient(transport=transport),
        }
        return ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", max_retries=0, **clients)

    def supervisor(self, sub_agent, **options):
        @tool
        def delegate():
            """Asks the sub-agent."""
            return sub_agent.invoke({"messages": [("user", "Pay")]})["messages"][-1].text

        return create_agent(self.model(calls("delegate"), says("Done.")), [idempotent(delegate)], **options)

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)

    async def start(self, graph, *parts):
        graph = graph.compile() if isinstance(graph, StateGraph) else graph
        self.host = Host(partial(create_app, graph), self.enterContext(tempfile.TemporaryDirectory()))
        self.addAsyncCleanup(self.host.stop)

        await self.host.start()
        await self.host.send(*parts)

    @property
    def task(self):
        return self.host.task

    async def follow_up(self, text):
        await self.host.send(text, contextId=self.task.context_id)

    async def resume(self, value):
        await self.host.reply(Part(data={"struct_value": {"resume": {self.host.form["id"]: value}}}))

    def reports(self):
        return [f"{kind.removeprefix('tool_')} {report['name']}" for kind, report in tool_reports(self.task)]

    def last_result(self):
        return [report for kind, report in tool_reports(self.task) if kind == "tool_result"][-1]

    def assert_ends(self, state, text=""):
        message = " ".join(part.text for part in self.task.status.message.parts)
        self.assertEqual(TaskState.Name(self.task.status.state), f"TASK_STATE_{state}", message)
        self.assertIn(text, message)

    def assert_answer(self, text):
        self.assert_ends("COMPLETED")
        self.assertEqual([(a.name, a.parts[0].text) for a in self.task.artifacts], [("result", text)])


class CallTest(AdapterTest):
    async def test_a_sub_agents_call_is_stored_before_it_runs(self):
        loop = asyncio.get_running_loop()
        stored = []

        @tool
        def look():
            """Reads the task."""
            task = asyncio.run_coroutine_threadsafe(self.host.poll(), loop).result()
            stored.extend(report["name"] for _, report in tool_reports(task))

        await self.start(self.supervisor(create_agent(self.model(calls("look"), says("Ok.")), [look])))

        self.assertEqual(stored, ["delegate", "look"])
        self.assertEqual(self.reports(), ["call delegate", "call look", "result look", "result delegate"])

    async def test_a_subgraph_reports_each_call_once_and_only_for_its_task(self):
        agent = create_agent(self.model(calls("pay"), says("Paid."), says("Hello.")), [self.pay])

        await self.start(chain(("agent", agent)))
        self.assertEqual(self.reports(), ["call pay", "result pay"])

        await self.follow_up("Hello")
        self.assertEqual(self.reports(), [])

    async def test_a_tool_that_blocks_the_loop_is_reported(self):
        async def settle(_state):
            self.pay.invoke({})

        await self.start(chain(("settle", settle)))

        self.assert_answer("")
        self.assertEqual(self.reports(), ["call pay", "result pay"])

    async def test_an_invented_tool_is_a_failed_call(self):
        await self.start(create_agent(self.model(calls("wire"), says("Paid.")), [self.pay]))

        self.assertEqual(self.reports(), ["call wire", "result wire"])
        self.assertEqual(self.last_result()["status"], "error")

    async def test_an_exception_that_the_graph_handles_is_a_failed_call(self):
        @tool
        def wire(amount: int):
            """Takes an argument that the model omits."""

        await self.start(create_agent(self.model(calls("wire"), says("Paid.")), [wire]))

        self.assertEqual(self.reports(), ["call wire", "result wire"])
        self.assertEqual(self.last_result()["status"], "error")

    async def test_any_result_is_json(self):
        results = {
            '{"on":"2026-09-30"}': {"on": datetime.date(2026, 9, 30)},
            '{"amount":"120.50"}': {"amount": decimal.Decimal("120.50")},
            '{"id":"00000000-0000-0000-0000-000000000001"}': {"id": uuid.UUID(int=1)},
            '{"rate":"NaN"}': {"rate": float("nan")},
            '{"state":"declined"}': Receipt(state="declined"),
            '{"state":"paid"}': Record("paid"),
            '["a","b"]': ["a", "b"],
        }
        for want, self.result in results.items():
            with self.subTest(want):
                await self.start(create_agent(self.model(calls("pay"), says("Paid.")), [self.pay]))

                self.assertEqual(self.last_result()["response"], want)

    async def test_a_question_doesnt_repeat_a_parallel_call_of_the_same_node(self):
        @tool
        def confirm():
            """Asks."""
            return interrupt("Sure?")

        model = self.model(calls("pay", "confirm"), says("Paid."))
        graph = chain(("model", lambda state: {"messages": [model.invoke(state["messages"])]}))
        graph.add_node("tools", ToolNode([self.pay, confirm])).add_edge("tools", "model")
        await self.start(graph.add_conditional_edges("model", tools_condition))

        await self.resume(True)

        self.assert_answer("Paid.")
        self.assertEqual(self.payments, 1)
        self.assertEqual(sorted(self.reports()), ["call confirm", "call pay", "result confirm", "result pay"])

    async def test_a_sub_agent_without_checkpoints_doesnt_start_over_after_a_crash(self):
        crash = before_model(lambda _state, _runtime: self.host.crash_once() if self.payments else None)
        clerk = create_agent(self.model(calls("pay")), [self.pay], middleware=[idempotent(crash)], checkpointer=False)

        await self.start(self.supervisor(clerk))

        self.assert_ends("FAILED", "a call of pay, which isn't marked as read-only or idempotent")
        self.assertEqual(self.payments, 1)

    async def test_a_subgraph_may_have_no_checkpoints(self):
        agent = create_agent(self.model(calls("pay"), says("Paid.")), [self.pay], checkpointer=False)

        await self.start(chain(("agent", agent)))

        self.assert_answer("Paid.")
        self.assertEqual(self.reports(), ["call pay", "result pay"])

    async def test_a_plain_node_doesnt_carry_out_a_call_again_after_a_crash(self):
        def dispatch(_state):
            self.payments += 1
            self.host.crash_once()

        model = self.model(calls("pay"))

        await self.start(chain(("model", lambda _state: {"messages": [model.invoke("Pay")]}), ("act", dispatch)))

        self.assert_ends("FAILED", "the node act, which isn't marked as read-only or idempotent")
        self.assertEqual(self.payments, 1)


class EndingTest(AdapterTest):
    async def test_a_task_fails_unless_the_model_stops_normally(self):
        turns = {
            "token limit": says("Half", "length"),
            "content_filter": says("Half", "content_filter"),
            "refusal": says(None, refusal="I can't."),
            "unheard_of": says("Half", "unheard_of"),
            "malformed": calls("pay", arguments="{broken"),
        }
        for cause, turn in turns.items():
            with self.subTest(cause):
                await self.start(create_agent(self.model(turn), [self.pay]))

                self.assert_ends("FAILED", cause)

    async def test_a_providers_own_reason_counts(self):
        endings = [
            ({"stop_reason": "end_turn"}, "COMPLETED"),
            ({"finish_reason": "STOP"}, "COMPLETED"),
            ({"stop_reason": "max_tokens"}, "FAILED"),
            ({"finish_reason": "SAFETY"}, "FAILED"),
            ({"stopReason": "guardrail_intervened"}, "FAILED"),
            ({"done_reason": "length"}, "FAILED"),
        ]
        for metadata, state in endings:
            with self.subTest(metadata):
                update = {"messages": [AIMessage("Text", response_metadata=metadata)]}

                await self.start(chain(("model", lambda _state, update=update: update)))

                self.assert_ends(state)

    async def test_a_task_fails_if_a_sub_agent_stops_early(self):
        await self.start(self.supervisor(create_agent(self.model(says("Half", "length")))))

        self.assert_ends("FAILED", "token limit")

    async def test_a_task_fails_at_the_recursion_limit(self):
        agent = create_agent(self.model(calls("pay"), calls("pay")), [self.pay])

        await self.start(agent.with_config(recursion_limit=2))

        self.assert_ends("FAILED", "recursion limit")

    async def test_a_reply_restarts_the_count_of_steps(self):
        model = self.model(calls("pay"), calls("pay"), calls("pay"), says("Paid."))
        agent = create_agent(model, [self.pay], middleware=[HumanInTheLoopMiddleware({"pay": True})])
        await self.start(agent.with_config(recursion_limit=6))

        for _ in range(3):
            await self.host.decide(True)

        self.assert_ends("COMPLETED")

    async def test_a_sub_agent_does_not_inherit_the_recursion_limit(self):
        sub_agent = create_agent(self.model(*[calls("pay") for _ in range(5)], says("Paid.")), [self.pay])

        await self.start(self.supervisor(sub_agent).with_config(recursion_limit=4))

        self.assert_ends("COMPLETED")
        self.assertEqual(self.payments, 5)

    async def test_a_task_fails_at_the_recursion_limit_of_a_sub_agent(self):
        sub_agent = create_agent(self.model(calls("pay"), calls("pay")), [self.pay])

        await self.start(self.supervisor(sub_agent.with_config(recursion_limit=2)))

        self.assert_ends("FAILED", "recursion limit")

    async def test_a_task_fails_if_middleware_gives_up(self):
        limits = [ModelCallLimitMiddleware(run_limit=1), ToolCallLimitMiddleware(run_limit=1, exit_behavior="end")]
        for limit in limits:
            with self.subTest(limit.name):
                await self.start(create_agent(self.model(calls("pay"), calls("pay")), [self.pay], middleware=[limit]))

                self.assert_ends("FAILED", "gave up")

    async def test_an_open_call_fails_the_task_and_is_closed_for_a_follow_up(self):
        model = self.model(calls("pay"), says("Hello."))
        await self.start(chain(("model", lambda state: {"messages": [model.invoke(state["messages"])]})))
        self.assert_ends("FAILED", "hasn't run")

        await self.follow_up("Hello")

        self.assert_answer("Hello.")
        self.assertIn("tool", [message["role"] for message in self.requests[-1]["messages"]])

    async def test_a_structured_answer_is_the_result_and_no_call(self):
        strategies = {
            ToolStrategy: lambda value: calls("Receipt", arguments=value),
            ProviderStrategy: says,
        }
        for strategy, turn in strategies.items():
            with self.subTest(strategy.__name__):
                model = self.model(turn('{"state": "paid"}'), turn('{"state": "open"}'))

                await self.start(create_agent(model, response_format=strategy(Receipt)))
                self.assert_answer('{"state":"paid"}')
                self.assertEqual(self.reports(), [])

                await self.follow_up("And the next?")
                self.assert_answer('{"state":"open"}')

    async def test_a_follow_up_doesnt_inherit_a_structured_answer(self):
        class State(MessagesState):
            structured_response: dict

        updates = [{"structured_response": {"state": "paid"}}, {"messages": [("ai", "Hello.")]}]
        await self.start(StateGraph(State).add_node("model", lambda _state: updates.pop(0)).add_edge(START, "model"))

        await self.follow_up("Hello")

        self.assert_answer("Hello.")


class QuestionTest(AdapterTest):
    async def test_words_dont_resume_a_bare_interrupt(self):
        await self.start(chain(("ask", lambda _state: {"messages": [("ai", repr(interrupt("Pay?")))]})))

        await self.host.reply("no")
        self.assertEqual(self.host.form["value"], "Pay?")

        await self.resume(17)
        self.assert_answer("17")

    async def test_parallel_interrupts_are_asked_in_turn(self):
        answers = {}
        graph = StateGraph(MessagesState)
        for name in "ab":
            graph.add_node(name, lambda _state, name=name: answers.update({name: interrupt(name)}))
            graph.add_edge(START, name)
        await self.start(graph)

        await self.resume(self.host.form["value"].upper())
        await self.resume(self.host.form["value"].upper())

        self.assert_ends("COMPLETED")
        self.assertEqual(answers, {"a": "A", "b": "B"})

    async def test_a_value_that_doesnt_fit_the_schema_is_asked_for_again(self):
        def ask(_state):
            return {"messages": [("ai", interrupt("Which?", response_schema=Receipt).state)]}

        await self.start(chain(("ask", ask)))

        await self.resume(True)
        self.assertEqual(self.host.form["response_schema"]["required"], ["state"])

        await self.resume({"state": "paid"})
        self.assert_answer("paid")

    async def test_each_call_has_its_own_approval_in_the_mode_per_call(self):
        approvals = HumanInTheLoopMiddleware({"pay": True}, interrupt_mode="per_call")
        await self.start(
            create_agent(self.model(calls("pay", "pay"), says("One.")), [self.pay], middleware=[approvals])
        )
        self.assertEqual(self.reports(), [])

        await self.host.decide(False)
        self.assertEqual(self.host.form["value"]["name"], "pay")
        await self.host.decide(True)

        self.assert_answer("One.")
        self.assertEqual(self.payments, 1)
        self.assertEqual(self.reports(), ["call pay", "result pay"])

    async def test_a_sub_agent_asks_from_a_tool_that_isnt_async(self):
        approvals = HumanInTheLoopMiddleware({"pay": True})
        clerk = create_agent(self.model(calls("pay"), says("Paid.")), [self.pay], middleware=[approvals])
        await self.start(self.supervisor(clerk))
        self.assertEqual(self.host.form["value"]["action_requests"], [{"name": "pay", "args": {}}])

        await self.host.decide(True)

        self.assert_answer("Done.")
        self.assertEqual(self.reports(), ["call delegate", "call pay", "result pay", "result delegate"])

    async def test_two_interrupts_of_one_node_get_their_own_replies(self):
        await self.start(chain(("ask", lambda _state: {"messages": [("ai", interrupt("A?") + interrupt("B?"))]})))

        await self.resume("a")
        await self.resume("b")

        self.assert_answer("ab")

    async def test_an_approval_replaces_the_form_of_an_earlier_question(self):
        approvals = HumanInTheLoopMiddleware({"pay": True})
        agent = create_agent(self.model(calls("pay")), [self.pay], middleware=[approvals])
        await self.start(chain(("ask", lambda _state: {"messages": [interrupt("Whom?")]}), ("agent", agent)))

        await self.resume("Acme")

        self.assertIn("action_requests", self.host.form["value"])
        self.assertEqual(len(self.task.artifacts), 1)

    async def test_a_graph_with_a_breakpoint_is_refused(self):
        with self.assertRaisesRegex(ValueError, "breakpoint"):
            create_app(create_agent(self.model(), [self.pay], interrupt_before=["tools"]))


class PartTest(AdapterTest):
    async def test_the_model_gets_a_pdf_as_a_file_and_data_as_text(self):
        pdf = Part(raw=b"%PDF\xff", media_type="application/pdf", filename="invoice.pdf")

        await self.start(create_agent(self.model(says("Fine."))), Part(data={"struct_value": {"to": "Zoë"}}), pdf)

        text, file = self.requests[0]["messages"][0]["content"]
        self.assertEqual(text["text"], '{"to":"Zoë"}')
        self.assertEqual(file["file"], {"filename": "invoice.pdf", "file_data": "data:application/pdf;base64,JVBERv8="})

    async def test_another_binary_file_fails_the_task(self):
        await self.start(create_agent(self.model()), Part(raw=b"PK\xff", media_type="application/zip"))

        self.assert_ends("FAILED", "can't read one of the files")
