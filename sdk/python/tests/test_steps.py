# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What a restart does about a user's code outside tools."""

import asyncio
from functools import partial

import pytest
from a2a.types import Part
from frameworks import Adk, LangGraph, Model
from google.adk import Agent, Event, Workflow
from google.adk.agents import BaseAgent, SequentialAgent
from google.adk.apps import App
from google.adk.events import RequestInput
from google.adk.plugins import BasePlugin
from host import message, until
from langchain.agents import create_agent
from langchain.agents.middleware import AgentMiddleware, before_model, wrap_model_call
from langchain_core.prompts import ChatPromptTemplate
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

from delegation_agent import adk, idempotent, langgraph


def chain(*nodes):
    return StateGraph(MessagesState).add_sequence(nodes).add_edge(START, nodes[0][0])


def graph_node(work, mark):
    async def transfer(_state):
        await work()

    return partial(langgraph.create_app, chain(("transfer", mark(transfer))).compile())


def graph_node_in_a_subgraph(work, mark):
    async def transfer(_state):
        await work()

    return partial(langgraph.create_app, chain(("inner", chain(("transfer", mark(transfer))).compile())).compile())


def end_of_a_chain(work, mark):
    async def transfer(_answer):
        await work()

    node = ChatPromptTemplate(["Pay"]) | LangGraph.chat(Model()) | mark(transfer)
    return partial(langgraph.create_app, chain(("transfer", node)).compile())


def with_middleware(middleware):
    return partial(langgraph.create_app, create_agent(LangGraph.chat(Model()), middleware=[middleware]))


def middleware_node(work, mark):
    async def transfer(_state, _runtime):
        await work()

    return with_middleware(before_model(mark(transfer)))


def middleware_around_the_model(work, mark):
    async def transfer(request, handler):
        await work()
        return await handler(request)

    return with_middleware(mark(wrap_model_call(transfer)))


def middleware_class(work, mark):
    @mark
    class Transfer(AgentMiddleware):
        async def aafter_model(self, state, runtime):
            await work()

    return with_middleware(Transfer())


def workflow_function(work, mark):
    async def transfer():
        await work()
        return "Paid."

    return partial(adk.create_app, Workflow(name="flow", edges=[("START", mark(transfer))]))


def custom_agent(work, mark):
    @mark
    class Payer(BaseAgent):
        async def _run_async_impl(self, ctx):
            await work()
            yield Event(author=self.name, message="Paid.")

    return partial(adk.create_app, SequentialAgent(name="steps", sub_agents=[Payer(name="transfer")]))


def callback(kind):
    def build(work, mark):
        async def transfer(**_arguments):
            await work()

        return partial(adk.create_app, Agent(name="shop", model=Adk.chat(Model()), **{kind: mark(transfer)}))

    build.__name__ = kind
    return build


def plugin(work, mark):
    @mark
    class Payer(BasePlugin):
        async def before_run_callback(self, *, invocation_context):
            await work()

    agent = Agent(name="shop", model=Adk.chat(Model()))
    return partial(adk.create_app, App(name="shop", root_agent=agent, plugins=[Payer("transfer")]))


NODES = [graph_node, graph_node_in_a_subgraph, end_of_a_chain]
NODES += [middleware_node, middleware_around_the_model, middleware_class]
NODES += [workflow_function, custom_agent, callback("before_agent_callback")]
CALLBACKS = [callback("before_model_callback"), callback("after_model_callback"), plugin]


class Work:
    """Crashes its agent in its first run."""

    def __init__(self):
        self.runs = 0
        self.host = None

    async def __call__(self):
        self.runs += 1
        self.host.crash_once()


@pytest.mark.parametrize("build", NODES + CALLBACKS)
async def test_an_interrupted_step_without_a_mark_fails_the_task_and_is_named(serve, build):
    work = Work()
    work.host = host = await serve(build(work, lambda step: step))

    await host.send()

    host.assert_failed("isn't marked as read-only or idempotent")
    assert "transfer" in host.text.lower()
    assert work.runs == 1


@pytest.mark.parametrize("build", NODES + CALLBACKS)
async def test_an_interrupted_step_with_a_mark_runs_again(serve, build):
    work = Work()
    work.host = host = await serve(build(work, idempotent))

    await host.send()

    host.assert_completed()
    assert work.runs == 2


@pytest.mark.parametrize("build", NODES)
async def test_a_drain_lets_a_step_finish(serve, build):
    async def work():
        draining.append(asyncio.create_task(host.drain()))
        await asyncio.sleep(0)

    draining = []
    host = await serve(build(work, lambda step: step))
    await host.deliver(message())
    await (await until(lambda: draining))[0]

    await host.restart()
    await host.settle()

    assert (host.state, len(draining)) == ("COMPLETED", 1), host.text


async def test_a_shutdown_doesnt_run_a_callback_that_the_resumed_agent_runs(serve):
    async def begin_drain(_turn):
        if not draining:
            draining.append(asyncio.create_task(host.drain()))
            await asyncio.sleep(0)

    def pay():
        """Pays."""

    draining, emails = [], []
    model = Adk.chat(Model(("pay", {}), before_turn=begin_drain))
    agent = Agent(name="shop", model=model, tools=[pay], after_agent_callback=lambda **_: emails.append(1))
    host = await serve(partial(adk.create_app, agent))
    await host.deliver(message())
    await (await until(lambda: draining))[0]

    await host.restart()
    await host.settle()

    assert (host.state, emails) == ("COMPLETED", [1]), host.text


@pytest.mark.parametrize("output", [None, "Paid."])
async def test_a_workflow_continues_after_its_last_finished_function(serve, output):
    def transfer():
        runs.append("transfer")
        return output

    @idempotent
    def report():
        runs.append("report")
        host.crash_once()
        return "Done."

    runs = []
    host = await serve(partial(adk.create_app, Workflow(name="flow", edges=[("START", transfer, report)])))

    await host.send()

    assert (host.state, runs) == ("COMPLETED", ["transfer", "report", "report"]), host.text


async def test_a_reply_doesnt_repeat_a_function_that_has_returned_nothing(serve):
    def transfer():
        payments.append(1)

    def ask():
        yield RequestInput(message="Notify?", interrupt_id="q")

    payments = []
    host = await serve(partial(adk.create_app, Workflow(name="flow", edges=[("START", transfer, ask)])))
    await host.send()

    reply = {"id": "q", "name": "adk_request_input", "response": {"result": "yes"}}
    await host.reply(Part(data={"struct_value": reply}, metadata={"adk_type": "function_response"}))

    assert (host.state, payments) == ("COMPLETED", [1])


async def test_a_workflow_doesnt_complete_without_the_rest_of_an_interrupted_function(serve):
    @idempotent
    def transfer():
        yield Event(output="Paying.")
        host.crash_once()
        payments.append(1)

    payments = []
    host = await serve(partial(adk.create_app, Workflow(name="flow", edges=[("START", transfer)])))

    await host.send()

    host.assert_failed("the node transfer, which ADK hasn't resumed")
    assert payments == []


async def test_a_node_that_asks_continues_after_a_restart_but_pays_once(serve):
    def transfer(_state):
        interrupt("Pay?")
        payments.append(1)
        host.crash_once()

    payments = []
    host = await serve(partial(langgraph.create_app, chain(("transfer", transfer)).compile()))
    await host.send()
    await host.restart()

    await host.reply(Part(data={"struct_value": {"resume": {host.form["id"]: True}}}))

    host.assert_failed("The agent restarted during the node transfer")
    assert payments == [1]


async def test_a_subgraph_without_checkpoints_doesnt_repeat_a_finished_node(serve):
    payments = []
    inner = chain(
        ("transfer", lambda _state: payments.append(1)), ("end", idempotent(lambda _state: host.crash_once()))
    )
    host = await serve(partial(langgraph.create_app, chain(("inner", inner.compile(checkpointer=False))).compile()))

    await host.send()

    host.assert_failed("the node transfer")
    assert payments == [1]
