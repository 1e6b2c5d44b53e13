# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The ways to repeat work, or to lose a question, that only LangGraph has."""

from functools import partial

import pydantic
import pytest
from bank import PAID, PAY, payer, status_error, unmarked
from frameworks import LangGraph, Model
from host import until
from langchain.agents import create_agent
from langchain.agents.middleware import (
    HumanInTheLoopMiddleware,
    ModelRetryMiddleware,
    ToolRetryMiddleware,
    wrap_model_call,
    wrap_tool_call,
)
from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Send, interrupt

from delegation_agent import idempotent, read_only
from delegation_agent.langgraph import create_app


def serving(graph):
    return partial(create_app, graph.compile() if isinstance(graph, StateGraph) else graph)


def fails_once():
    """Returns a model whose first response is a 429."""

    async def recover(_turn):
        model.turns = (429,) if len(model.requests) == 1 else ()

    model = Model(before_turn=recover)
    return model


async def test_a_call_whose_response_doesnt_fit_its_model_doesnt_run_again(serve):
    with pytest.raises(pydantic.ValidationError) as raised:
        pydantic.TypeAdapter(int).validate_python("paid")
    pay, keys = payer(raised.value)
    host = await serve(LangGraph.agent(Model(PAY, PAY), [pay]))

    await host.send()

    assert (len(keys), host.state) == (1, "FAILED")


async def test_a_retry_middleware_repeats_an_idempotent_call_with_its_key(serve):
    pay, keys = payer(status_error(429), mark=idempotent)
    host = await serve(LangGraph.agent(Model(PAY), [pay], handles_errors=True))

    await host.send()

    assert (host.state, len(keys), len(set(keys))) == ("COMPLETED", 2, 1)


@pytest.mark.parametrize(("error", "ending"), [(ValueError(), "COMPLETED"), (TimeoutError(), "FAILED")], ids=repr)
async def test_a_nodes_error_handler_replaces_the_retry_unless_a_response_is_lost(serve, error, ending):
    pay, keys = payer(error)
    handler = read_only(lambda state: {"messages": [AIMessage("Declined.")]})
    graph = StateGraph(MessagesState).add_edge(START, "transfer")
    graph.add_node(*LangGraph.step("transfer", pay, unmarked), error_handler=handler, retry_policy=LangGraph.RETRIES)
    host = await serve(serving(graph))

    await host.send()

    assert (host.state, len(keys)) == (ending, 1), host.text


async def test_a_node_with_retries_asks_again_if_a_reply_doesnt_fit(serve):
    amounts = []
    ask = ("ask", lambda _state: amounts.append(interrupt("How much?", response_schema=int)))
    host = await serve(LangGraph.flow(ask, retries=True))
    await host.send()

    await host.answer("a lot")
    await host.answer(40)

    assert (host.state, amounts) == ("COMPLETED", [40]), host.text


async def test_a_subgraph_isnt_retried_with_new_keys(serve):
    pay, keys = payer(status_error(429))
    host = await serve(LangGraph.flow(LangGraph.step("transfer", pay, idempotent), retries=True, nested=True))

    await host.send()

    host.assert_failed("would repeat the node transfer")
    assert len(keys) == 1


@pytest.mark.parametrize(("outcome", "ending"), [(PAID, "FAILED"), (status_error(429), "COMPLETED")], ids=str)
async def test_a_tool_nodes_retry_never_gives_an_idempotent_call_a_second_key(serve, outcome, ending):
    @read_only
    async def look_up():
        """Fails if the payment hasn't."""
        await until(lambda: keys)
        if outcome == PAID:
            raise status_error(503)

    @read_only
    def think(_state):
        calls = [{"id": name, "name": name, "args": {}} for name in ("pay", "look_up")]
        return {"messages": [AIMessage("", tool_calls=calls)]}

    pay, keys = payer(outcome, mark=idempotent)
    host = await serve(LangGraph.flow(("think", think), ("tools", ToolNode([pay, look_up])), retries=True))

    await host.send()

    assert (host.state, len(set(keys))) == (ending, 1), host.text


@pytest.mark.parametrize(("mark", "ending", "runs"), [(unmarked, "FAILED", 1), (read_only, "COMPLETED", 2)])
async def test_a_models_retry_repeats_only_marked_middleware(serve, mark, ending, runs):
    async def bill(request, handler):
        bills.append(1)
        return await handler(request)

    bills = []
    middleware = [ModelRetryMiddleware(initial_delay=0), mark(wrap_model_call(bill))]
    host = await serve(serving(create_agent(LangGraph.chat(fails_once()), middleware=middleware)))

    await host.send()

    assert (host.state, len(bills)) == (ending, runs), host.text
    assert ending == "COMPLETED" or "A retry would repeat the middleware bill" in host.text


async def test_unmarked_middleware_outside_a_models_retry_runs_once(serve):
    @wrap_model_call
    async def bill(request, handler):
        bills.append(1)
        return await handler(request)

    bills = []
    middleware = [bill, ModelRetryMiddleware(initial_delay=0)]
    host = await serve(serving(create_agent(LangGraph.chat(fails_once()), middleware=middleware)))

    await host.send()

    assert (host.state, len(bills)) == ("COMPLETED", 1), host.text


async def test_a_tools_retry_doesnt_repeat_unmarked_middleware(serve):
    @wrap_tool_call
    async def bill(request, handler):
        bills.append(1)
        return await handler(request)

    bills = []
    pay, _ = payer(ValueError(), mark=read_only)
    middleware = [ToolRetryMiddleware(initial_delay=0), bill]
    host = await serve(serving(create_agent(LangGraph.chat(Model(PAY)), [pay], middleware=middleware)))

    await host.send()

    assert (host.state, len(bills)) == ("COMPLETED", 1), host.text


async def test_a_sub_agent_that_makes_an_answer_of_its_models_error_isnt_asked_again(serve):
    @idempotent
    async def clerk():
        """Asks the clerk."""
        return (await inner.ainvoke({"messages": ["Pay"]}))["messages"][-1].text

    pay, keys = payer()
    inner = create_agent(LangGraph.chat(Model(PAY, 429)), [pay], middleware=[ModelRetryMiddleware(max_retries=0)])
    host = await serve(LangGraph.agent(Model(("clerk", {}), ("clerk", {})), [clerk]))

    await host.send()

    host.assert_failed("After a call of pay, a call of clerk has failed")
    assert len(keys) == 1


@pytest.mark.parametrize(("asks", "ending", "runs"), [(True, "COMPLETED", 1), (False, "FAILED", 0)])
async def test_an_approval_per_call_applies_only_if_the_code_still_asks(serve, asks, ending, runs):
    def build(asks):
        approvals = HumanInTheLoopMiddleware({"pay": asks, "delete": True}, interrupt_mode="per_call")
        return serving(create_agent(LangGraph.chat(Model(PAY)), [pay], middleware=[approvals]))

    pay, keys = payer()
    host = await serve(build(True))
    await host.send()

    await host.roll_out(build(asks))
    await host.decide(asks)

    assert (host.state, len(keys)) == (ending, runs), host.text


def reviewed(pay, question, mark=unmarked):
    return LangGraph.flow(LangGraph.step("review", pay, mark, question=question), LangGraph.step("ship", pay, unmarked))


async def test_other_words_in_the_same_place_are_asked_anew(serve):
    pay, keys = payer()
    host = await serve(reviewed(pay, "Pay?"))
    await host.send()

    await host.roll_out(reviewed(pay, "Delete?"))
    await host.answer(True)

    assert (host.form["value"], keys) == ("Delete?", [])


async def test_a_node_that_no_longer_asks_is_in_doubt_and_nothing_follows_it(serve):
    pay, keys = payer()
    host = await serve(reviewed(pay, "Pay?"))
    await host.send()

    await host.roll_out(reviewed(pay, None))
    await host.answer(True)

    host.assert_failed("It has run the node review without it")
    assert (len(keys), host.in_doubt) == (1, ["node:review"])


async def test_a_read_only_node_gets_its_no_after_a_restart(serve):
    pay, keys = payer()
    host = await serve(reviewed(pay, "Pay?", read_only))
    await host.send()

    await host.restart()
    await host.answer(False)

    assert (host.state, len(keys)) == ("COMPLETED", 1), host.text


async def test_parallel_and_repeated_interrupts_survive_restarts(serve):
    graph, answers = StateGraph(MessagesState), []
    for name in "ab":
        graph.add_node(name, lambda _state: answers.append(interrupt("1") + interrupt("2"))).add_edge(START, name)
    host = await serve(serving(graph))
    await host.send()

    for _ in range(4):
        await host.restart()
        await host.answer(host.form["value"])

    assert (host.state, answers) == ("COMPLETED", ["12", "12"]), host.text


async def test_a_task_fails_if_the_target_of_a_send_is_renamed(serve):
    def build(name):
        graph = StateGraph(MessagesState).add_node(*LangGraph.step(name, pay, unmarked, question="Pay?"))
        return serving(graph.add_conditional_edges(START, lambda state: [Send(name, state)], [name]))

    pay, _ = payer()
    host = await serve(build("review"))
    await host.send()

    await host.roll_out(build("other"))
    await host.answer(True)

    host.assert_failed("no longer has the node review")


async def test_a_new_task_may_use_a_conversation_whose_nodes_are_gone(serve):
    pay, keys = payer()
    host = await serve(LangGraph.flow(LangGraph.step("transfer", pay, unmarked)))
    await host.send()

    await host.roll_out(reviewed(pay, "Pay?"))
    await host.send(contextId=host.task.context_id)
    await host.restart()
    await host.answer(True)

    assert (host.state, len(keys)) == ("COMPLETED", 3), host.text
