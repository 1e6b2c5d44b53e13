# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What each framework does about the calls of plain tools."""

import asyncio
import json

import httpx
import pytest
from bank import PAY, payer, status_error, unmarked
from frameworks import Model
from google.protobuf.json_format import MessageToDict
from host import message, until

from delegation_agent import idempotent, read_only
from delegation_agent.reports import TOKEN_USAGE_KEY


def tokens(host):
    return MessageToDict(host.task.metadata).get(TOKEN_USAGE_KEY)


@pytest.mark.parametrize(("mark", "want"), [(read_only, True), (idempotent, None), (unmarked, None)])
async def test_a_call_is_reported_with_its_arguments_and_whether_it_only_reads(serve, framework, mark, want):
    pay, _ = payer(mark=mark)
    host = await serve(framework.agent(Model(PAY), [pay]))

    await host.send()

    [(call, metadata)] = host.calls
    assert (call["name"], call["args"], metadata.get("readOnly")) == ("pay", {"order": "17"}, want)


async def test_an_interrupted_call_without_a_mark_fails_the_task(serve, framework):
    pay, keys = payer(lambda: host.crash_once())
    host = await serve(framework.agent(Model(PAY), [pay]))

    await host.send()

    host.assert_failed("The agent restarted during a call of pay")
    assert (len(keys), len(host.calls), host.results) == (1, 1, [])


@pytest.mark.parametrize("mark", [idempotent, read_only])
async def test_a_marked_call_runs_again_with_its_key_and_no_other_call_has_that(serve, framework, mark):
    pay, keys = payer(lambda: host.crash_once(), mark=mark)
    host = await serve(framework.agent(Model(PAY, PAY), [pay]))

    await host.send()
    await host.send()

    host.assert_completed()
    assert keys[0] == keys[1]
    assert len(set(keys)) == len(keys) - 1 == 4


@pytest.mark.parametrize("mark", [unmarked, idempotent])
@pytest.mark.parametrize(
    "error",
    [TimeoutError(), httpx.RemoteProtocolError(""), status_error(504), ExceptionGroup("", [ConnectionResetError()])],
    ids=lambda error: type(error).__name__,
)
async def test_a_lost_answer_fails_the_task_although_the_agent_handles_errors(serve, framework, mark, error):
    pay, keys = payer(error, mark=mark)
    model = Model(PAY, PAY)
    host = await serve(framework.agent(model, [pay], handles_errors=True))

    await host.send()

    host.assert_failed("no answer to a call of pay")
    assert (len(keys), len(model.requests), host.results) == (1, 1, [])


async def test_the_failure_after_a_lost_answer_names_the_error_and_its_status(serve, framework):
    pay, _ = payer(status_error(504))
    host = await serve(framework.agent(Model(PAY), [pay]))

    await host.send()

    host.assert_failed("a call of pay: HTTPStatusError 504")


@pytest.mark.parametrize(("mark", "error"), [(read_only, TimeoutError()), (unmarked, status_error(402))])
async def test_the_model_gets_a_refusal_and_a_read_only_tools_lost_answer(serve, framework, mark, error):
    pay, _ = payer(error, error, mark=mark)
    host = await serve(framework.agent(Model(PAY, "It failed."), [pay], handles_errors=True))

    await host.send()

    assert (host.state, host.text) == ("COMPLETED", "It failed.")


async def test_the_reason_of_a_rejection_reaches_the_model(serve, framework):
    pay, keys = payer()
    model = Model(PAY)
    host = await serve(framework.agent(model, gated=[pay]))
    await host.send()

    await host.decide(False, "The goods never came back")

    assert "The goods never came back" in model.last_input
    assert keys == []


async def test_an_approval_survives_a_new_name_of_the_agent(serve, framework):
    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY), gated=[pay], name="shop"))
    await host.send()

    host.create_app = framework.agent(Model(PAY), gated=[pay], name="clerk")
    await host.restart()
    await host.decide(True)

    assert (host.state, len(keys)) == ("COMPLETED", 1)


async def test_tokens_count_for_the_whole_task_across_a_reply_and_a_crash(serve, framework):
    pay, _ = payer(lambda: host.crash_once(), mark=idempotent)
    host = await serve(framework.agent(Model(PAY), gated=[pay]))
    await host.send()

    await host.decide(True)
    first = tokens(host)
    await host.send(contextId=host.task.context_id)

    assert first == {"inputTokens": 200, "outputTokens": 20, "totalTokens": 220}
    assert tokens(host)["totalTokens"] == 110


async def test_a_task_has_no_count_if_its_model_reports_none(serve, framework):
    host = await serve(framework.agent(Model(reports_tokens=False)))

    await host.send()

    assert (host.state, tokens(host)) == ("COMPLETED", None)


async def test_a_task_calls_no_model_once_it_has_reached_its_token_limit(serve, framework):
    model = Model(PAY, PAY, PAY)
    host = await serve(framework.agent(model, [payer()[0]]), token_limit=200)

    await host.send()

    host.assert_failed("limit of 200 tokens")
    assert (len(model.requests), tokens(host)["totalTokens"]) == (2, 220)


async def test_a_token_limit_fails_a_task_whose_model_reports_no_tokens(serve, framework):
    host = await serve(framework.agent(Model(reports_tokens=False)), token_limit=200)

    await host.send()

    host.assert_failed("reports no tokens")


async def test_a_drain_lets_a_call_finish_starts_nothing_and_keeps_serving(serve, framework):
    async def pay(order: str) -> dict:
        """Pays an order."""
        payments.append(order)
        await may_return.wait()
        return {"state": "paid"}

    payments, may_return, sent, model = [], asyncio.Event(), message(), Model(PAY, PAY)
    host = await serve(framework.agent(model, [pay]))
    await host.deliver(sent)
    await until(lambda: payments)

    draining = asyncio.create_task(host.drain())
    await asyncio.sleep(0)
    await host.deliver(sent)
    refused = await host.post("SendMessage", {"message": message()})
    assert (refused.status_code, draining.done()) == (429, False)
    assert "MESSAGE_AGENT_RESTARTING" in json.dumps(refused.json())

    may_return.set()
    await draining
    assert (len(payments), len(model.requests)) == (1, 1)

    await host.restart()
    await host.settle()
    assert (host.state, len(payments), len(host.calls), len(host.results)) == ("COMPLETED", 2, 2, 2)


async def test_a_call_that_the_model_makes_during_a_drain_runs_after_the_restart(serve, framework):
    async def begin_drain(turn):
        if turn == 0:
            draining.append(asyncio.create_task(host.drain()))
            await asyncio.sleep(0)

    draining = []
    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY, before_turn=begin_drain), [pay]))
    await host.deliver(message())
    await (await until(lambda: draining))[0]
    assert keys == []

    await host.restart()
    await host.settle()

    assert (host.state, len(keys), len(host.calls)) == ("COMPLETED", 1, 1)
