# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The ways to repeat work, to lose a question, or to succeed in silence that only ADK has."""

from functools import partial

import httpx
import pytest
from a2a.types import AgentCard, Part, Role
from bank import PAID, PAY, payer, status_error, unmarked
from frameworks import Adk, Model
from google.adk import Workflow
from google.adk.agents import SequentialAgent
from google.adk.agents.remote_a2a_agent import RemoteA2aAgent
from google.adk.models import LlmResponse
from google.adk.tools import FunctionTool
from google.adk.tools.agent_tool import AgentTool
from google.adk.tools.google_tool import GoogleTool
from google.adk.workflow import FunctionNode, node
from google.genai.types import ModelContent
from google.protobuf.json_format import ParseDict
from test_adk_shapes import SHAPES, agent, no_arguments

from delegation_agent import idempotent, read_only
from delegation_agent.adk import create_app
from delegation_agent.reports import part_data


def serving(root):
    return partial(create_app, root)


async def confirm(host, approves):
    """Replies to a workflow's request for an approval."""
    [call] = [part_data(part) for part in host.task.status.message.parts if part.HasField("data")]
    response = {"id": call["id"], "name": call["name"], "response": {"confirmed": approves}}
    await host.reply(Part(data={"struct_value": response}, metadata={"adk_type": "function_response"}))


async def overloaded():
    raise status_error(429)


@pytest.mark.parametrize("failure", [overloaded, LlmResponse(error_code="429")], ids=["raised", "returned"])
@pytest.mark.parametrize("mode", ["single_turn", "task", "AgentTool"])
async def test_an_outer_model_doesnt_ask_again_for_what_a_failed_sub_agent_has_done(serve, mode, failure):
    def pay(order: str):
        """Pays."""
        payments.append(order)
        return PAID

    payments = []
    clerk = agent("clerk", PAY, failure, tools=[pay], mode=None if mode == "AgentTool" else mode)
    shape = {"tools": [AgentTool(clerk)]} if mode == "AgentTool" else {"sub_agents": [clerk]}
    requests = [("clerk", {"request": request}) for request in ("Pay", "Please pay")]
    host = await serve(serving(agent("boss", *requests, "Done.", **shape)))

    await host.send()

    assert (host.state, len(payments)) == ("FAILED", 1), host.text


@pytest.mark.parametrize(("mark", "ending", "runs"), [(unmarked, "FAILED", 1), (idempotent, "COMPLETED", 2)])
async def test_a_tool_node_is_retried_only_with_a_mark(serve, mark, ending, runs):
    pay, keys = payer(status_error(429), mark=mark)
    steps = ("START", no_arguments, node(FunctionTool(pay), retry_config=Adk.RETRIES))
    host = await serve(serving(Workflow(name="flow", edges=[steps])))

    await host.send()

    assert (host.state, len(keys), len(set(keys))) == (ending, runs, 1), host.text
    assert "pay" in host.in_doubt


async def test_a_lost_response_counts_although_a_google_tool_handles_it(serve):
    pay, keys = payer(TimeoutError())
    host = await serve(Adk.agent(Model(PAY, ("pay", {"order": "#17"})), [GoogleTool(pay)]))

    await host.send()

    host.assert_failed("no answer to a call of pay")
    assert len(keys) == 1


async def test_a_call_has_failed_if_a_callback_makes_an_error_of_its_result(serve):
    pay, keys = payer("The bank is silent.")
    shop = agent(
        "shop", PAY, PAY, "Done.", tools=[pay], after_tool_callback=read_only(lambda **_: {"error": "timeout"})
    )
    host = await serve(serving(shop))

    await host.send()

    host.assert_failed("would repeat a call of pay")
    assert len(keys) == 1


async def test_a_tools_own_callback_is_no_work_inside_its_call(serve):
    pay, _ = payer({"error": "There is no such order."})
    shop = agent("shop", PAY, "It has failed.", tools=[pay], before_tool_callback=lambda **_: None)
    host = await serve(serving(shop))

    await host.send()

    host.assert_completed()


async def test_a_tool_that_asks_by_itself_doesnt_run_after_a_rejection(serve):
    def pay(order: str, tool_context):
        """Pays."""
        if not tool_context.tool_confirmation:
            tool_context.request_confirmation(hint="Sure?")
            return {"error": "Waiting."}
        payments.append(order)
        return PAID

    payments = []
    host = await serve(Adk.agent(Model(PAY, PAY), [pay]))
    await host.send()

    await host.decide(False)
    assert payments == []

    await host.restart()
    await host.decide(True)
    assert (host.state, payments) == ("COMPLETED", ["17"]), host.text


@pytest.mark.parametrize("kind", ["function", "tool"])
@pytest.mark.parametrize(
    ("asks", "approves", "ending", "runs"),
    [
        (True, True, "COMPLETED", 1),
        (True, False, "COMPLETED", 0),
        (False, False, "FAILED", 0),
        (False, True, "FAILED", 0),
    ],
)
async def test_a_workflows_approval_applies_only_if_the_code_still_asks(serve, kind, asks, approves, ending, runs):
    def build(asks):
        gated = FunctionNode(func=pay, require_confirmation=asks, rerun_on_resume=True)
        steps = [no_arguments, FunctionTool(pay, require_confirmation=asks)] if kind == "tool" else [gated]
        return serving(Workflow(name="flow", edges=[("START", *steps)]))

    pay, keys = payer()
    host = await serve(build(True))
    await host.send()

    await host.roll_out(build(asks))
    await confirm(host, approves)

    assert (host.state, len(keys)) == (ending, runs), host.text


@pytest.mark.parametrize("name", [name for name in SHAPES if "AgentTool" not in name and name != "tool node"])
async def test_a_restart_without_a_change_fails_no_shape(serve, name):
    build, answer = SHAPES[name]
    pay, keys = payer()
    host = await serve(serving(build(FunctionTool(pay, require_confirmation=True))))
    await host.send()

    await host.restart()
    await host.decide(True)

    assert (host.state, host.text, len(keys)) == ("COMPLETED", answer, 1)


@pytest.mark.parametrize("shape", ["transfer", "single_turn", "sequence"])
async def test_a_task_fails_if_the_agent_that_asks_is_renamed(serve, shape):
    def build(name):
        tools = [pay, FunctionTool(notify, require_confirmation=True)]
        clerk = agent(name, PAY, ("notify", {}), "Done.", tools=tools, mode=shape if shape == "single_turn" else None)
        if shape == "sequence":
            return serving(SequentialAgent(name="boss", sub_agents=[clerk]))

        turn = ("transfer_to_agent", {"agent_name": name}) if shape == "transfer" else (name, {"request": "Pay"})
        return serving(agent("boss", turn, "Done.", sub_agents=[clerk]))

    def notify():
        """Notifies."""

    pay, keys = payer()
    host = await serve(build("clerk"))
    await host.send()

    await host.roll_out(build("cashier"))
    await host.decide(True)

    host.assert_failed("clerk, which the task had reached")
    assert len(keys) == 1


async def test_a_node_that_a_tool_has_started_isnt_taken_for_a_missing_one(serve):
    def price():
        return 17

    async def quote(tool_context):
        """Runs a node."""
        return await tool_context.run_node(node(price))

    pay, keys = payer()
    host = await serve(Adk.agent(Model(("quote", {}), PAY), [quote], gated=[pay]))
    await host.send()

    await host.restart()
    await host.decide(True)

    assert (host.state, len(keys)) == ("COMPLETED", 1), host.text


async def test_the_result_of_a_task_agent_has_the_agents_role(serve):
    host = await serve(serving(SHAPES["task"][0](payer()[0])))

    await host.send()

    assert [message.role for message in host.task.history].count(Role.ROLE_USER) == 1


async def test_a_task_fails_instead_of_giving_the_model_a_placeholder_for_a_link(serve):
    model = Model()
    host = await serve(Adk.agent(model))

    await host.send("Summarize", Part(url="https://example.com/report.pdf", media_type="application/pdf"))

    host.assert_failed("Send the file's content")
    assert model.requests == []


@pytest.mark.parametrize("streams", [False, True])
@pytest.mark.parametrize(("place", "ending", "runs"), [("sub_agent", "COMPLETED", 1), ("workflow", "FAILED", 0)])
async def test_an_approval_for_a_remote_agent_takes_effect_or_fails_the_task(serve, place, ending, runs, streams):
    pay, keys = payer()
    remote = await serve(Adk.agent(Model(PAY), gated=[pay]))
    card = ParseDict(await remote.card(), AgentCard(), ignore_unknown_fields=True)
    card.capabilities.streaming = streams
    client = httpx.AsyncClient(transport=httpx.ASGITransport(remote.app))
    proxy = RemoteA2aAgent(name="payer", description="Pays.", agent_card=card, httpx_client=client)
    if place == "workflow":
        root = Workflow(name="flow", edges=[("START", proxy)])
    else:
        root = agent("boss", ("transfer_to_agent", {"agent_name": "payer"}), "Done.", sub_agents=[proxy])
    host = await serve(serving(root))
    await host.send()

    await host.decide(True)

    assert (host.state, len(keys)) == (ending, runs), host.text


@pytest.mark.parametrize("place", ["root", "sequence", "workflow", "single_turn"])
@pytest.mark.parametrize("hook", ["after_agent", "after_model"])
async def test_an_answer_that_a_callback_has_replaced_isnt_reported(serve, hook, place):
    callbacks = {
        "after_agent": {"after_agent_callback": read_only(lambda **_: ModelContent("Redacted."))},
        "after_model": {"after_model_callback": read_only(lambda **_: LlmResponse(content=ModelContent("Redacted.")))},
    }
    mode = place if place == "single_turn" else None
    clerk = agent("clerk", "The card is 4111 1111.", mode=mode, **callbacks[hook])
    root = {
        "root": lambda: clerk,
        "sequence": lambda: SequentialAgent(name="steps", sub_agents=[clerk]),
        "workflow": lambda: Workflow(name="flow", edges=[("START", clerk)]),
        "single_turn": lambda: agent("boss", ("clerk", {"request": "Look"}), "Redacted.", sub_agents=[clerk]),
    }[place]()
    host = await serve(serving(root))

    await host.send()

    is_refused_by_adk = (hook, place) == ("after_agent", "workflow")  # a node has only one output
    assert (host.state, host.text) == ("COMPLETED", "Redacted.") or is_refused_by_adk
    assert "4111 1111" not in str(host.task)


async def test_a_sequences_callback_replaces_the_answer_of_its_last_agent(serve):
    steps = [agent("first", "Found it."), agent("last", "The card is 4111 1111.")]
    redact = read_only(lambda **_: ModelContent("Redacted."))
    host = await serve(serving(SequentialAgent(name="steps", sub_agents=steps, after_agent_callback=redact)))

    await host.send()

    assert (host.text, "Found it." in str(host.task), "4111 1111" in str(host.task)) == ("Redacted.", True, False)


async def test_a_callback_that_replaces_nothing_hides_nothing(serve):
    log = read_only(lambda **_: None)
    clerk = agent("clerk", "Found it.", mode="single_turn", after_agent_callback=log)
    boss = agent("boss", ("clerk", {"request": "Look"}), "Done.", sub_agents=[clerk], after_agent_callback=log)
    host = await serve(serving(boss))

    await host.send()

    texts = [part.text for message in host.task.history[1:] for part in message.parts if part.text]
    assert (host.text, texts) == ("Done.", ["Found it.", "Done."])
