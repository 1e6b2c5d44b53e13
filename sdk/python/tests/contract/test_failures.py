# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What fails, where, and what the model does next. No row lets unmarked work run twice."""

import itertools
import subprocess
from dataclasses import dataclass, field

import httpx
import pytest
from bank import ERROR, PAID, PAY, REWORDED, payer, status_error, unmarked
from frameworks import Model

from delegation_agent import idempotent, read_only

ASK_CLERK = ("clerk", {"request": "Pay"})
ASK_CLERK_AGAIN = ("clerk", {"request": "Please pay"})

REPEAT = "would repeat a call of pay that has failed, and may have done its work. If it is safe to repeat, mark it"
LOST = "no answer to a call of pay"


# Where it fails. Each place gets the framework, a row and the payment, and returns an agent.


def tool(framework, row, pay):
    return framework.agent(Model(PAY, *row.then), [pay], handles_errors=True)


def approved_tool(framework, row, pay):
    return framework.agent(Model(PAY, *row.then), gated=[pay], handles_errors=True)


def frameworks_own_handler(framework, row, pay):
    async def respond(_request):
        try:
            return httpx.Response(200, json=await pay())
        except httpx.HTTPStatusError as error:
            return error.response

    return framework.api_agent(Model(PAY, *row.then), respond)


def node(framework, row, pay):
    return framework.flow(framework.step("transfer", pay, row.mark))


def retried_node(framework, row, pay):
    return framework.flow(framework.step("transfer", pay, row.mark), retries=True)


def retried_inner_flow(framework, row, pay):
    return framework.flow(framework.step("transfer", pay, row.mark), retries=True, nested=True)


def retried_agents_model(framework, row, pay):
    return framework.flow(framework.agent_step(Model(PAY, 429), [pay]), retries=True)


def sub_agents_model(framework, row, pay):
    return framework.supervisor(Model(ASK_CLERK, *row.then), Model(PAY, 429), [pay])


def sub_agents_model_after_a_question(framework, row, pay):
    @read_only
    def check():
        """Only reads."""

    return framework.supervisor(Model(ASK_CLERK, *row.then), Model(PAY, ("check", {}), 429), [pay], gated=[check])


@dataclass
class Row:
    place: object
    fault: object = None  # what the payment's first run returns or raises
    then: tuple = ()  # the model's further turns
    mark: object = unmarked

    fails_with: str = ""  # the task completes if this is empty
    runs: int = 1
    keys: int = 1  # the number of different ones
    in_doubt: list | None = field(default_factory=list)  # None if the frameworks report it differently


TABLE = {
    "a call with an error result doesn't run again": Row(tool, ERROR, [PAY], fails_with=REPEAT),
    "a call whose text is an error doesn't run again": Row(tool, "Error: timeout", [PAY], fails_with=REPEAT),
    "a call that has raised doesn't run again": Row(tool, ValueError(), [PAY], fails_with=REPEAT, in_doubt=None),
    "a 429 doesn't permit a repeat": Row(tool, status_error(429), [PAY], fails_with=REPEAT, in_doubt=None),
    "an approval doesn't permit a repeat": Row(approved_tool, ERROR, [PAY], fails_with=REPEAT),
    "the model can explain an exception": Row(tool, ValueError(), ["It has failed."]),
    "a failed call may be followed by another": Row(tool, ERROR, [REWORDED], runs=2, keys=2),
    "a call that has succeeded may be made again": Row(tool, PAID, [PAY], runs=2, keys=2),
    "a failed read just runs again": Row(tool, ERROR, [PAY], read_only, runs=2, keys=2),
    "an idempotent call keeps its key until it succeeds": Row(tool, ERROR, [PAY, PAY], idempotent, runs=3, keys=2),
    "a timeout fails the task at once": Row(tool, TimeoutError(), [REWORDED], fails_with=LOST, in_doubt=["pay"]),
    "any 5xx fails the task at once": Row(tool, status_error(503), [REWORDED], fails_with=LOST, in_doubt=["pay"]),
    "a subprocess's timeout fails the task at once": Row(
        tool, subprocess.TimeoutExpired("pay", 1), [REWORDED], fails_with=LOST, in_doubt=["pay"]
    ),
    "an idempotent call's lost response fails the task too": Row(
        tool, status_error(500), [REWORDED], idempotent, fails_with=LOST, in_doubt=["pay"]
    ),
    "a 5xx counts although the framework handles it": Row(
        frameworks_own_handler, status_error(504), [REWORDED], fails_with=LOST, in_doubt=["pay"]
    ),
    "a timeout counts although the framework handles it": Row(
        frameworks_own_handler, httpx.ReadTimeout(""), [REWORDED], fails_with=LOST, in_doubt=["pay"]
    ),
    "a 4xx that the framework handles reaches the model": Row(
        frameworks_own_handler, status_error(404), [REWORDED], runs=2, keys=2
    ),
    "a node's lost response is in doubt": Row(
        node, TimeoutError(), fails_with="no answer in the node transfer", in_doubt=["node:transfer"]
    ),
    "a node's own bug isn't in doubt": Row(node, KeyError(), fails_with="KeyError"),
    "an unmarked node isn't retried": Row(
        retried_node,
        status_error(429),
        fails_with="would repeat the node transfer. If it is",
        in_doubt=["node:transfer"],
    ),
    "an idempotent node is retried with its key": Row(retried_node, TimeoutError(), mark=idempotent, runs=2),
    "a retry of what is around an unmarked node doesn't repeat it": Row(
        retried_inner_flow, status_error(429), fails_with="would repeat the node transfer", in_doubt=["node:transfer"]
    ),
    "an agent isn't retried after its payment": Row(
        retried_agents_model, PAID, fails_with="would repeat a call of pay"
    ),
    "an agent isn't retried with a new key": Row(
        retried_agents_model, PAID, mark=idempotent, fails_with="would repeat a call of pay"
    ),
    "a sub-agent that fails after its work isn't asked again": Row(
        sub_agents_model, PAID, [ASK_CLERK_AGAIN], fails_with="After a call of pay, a call of clerk", in_doubt=None
    ),
    "a question doesn't hide a sub-agent's earlier work": Row(
        sub_agents_model_after_a_question,
        PAID,
        [ASK_CLERK_AGAIN],
        fails_with="After a call of pay, a call of clerk",
        in_doubt=None,
    ),
}


@pytest.mark.parametrize("row", TABLE.values(), ids=TABLE)
async def test_failure(serve, framework, row):
    pay, keys = payer(row.fault, mark=row.mark)
    host = await serve(row.place(framework, row, pay))

    await host.send()
    if host.state == "INPUT_REQUIRED":
        await host.restart()
        await host.decide(True)

    host.assert_failed(row.fails_with) if row.fails_with else host.assert_completed()
    assert (len(keys), len(set(keys))) == (row.runs, row.keys)
    assert row.in_doubt is None or host.in_doubt == row.in_doubt


async def test_the_order_of_arguments_and_the_form_of_a_number_make_no_other_call(serve, framework):
    def pay(order: str, amount: float):
        """Pays."""
        amounts.append(amount)
        return ERROR

    amounts = []
    model = Model(("pay", {"order": "17", "amount": 40}), ("pay", {"amount": 40.0, "order": "17"}))
    host = await serve(framework.agent(model, [pay]))

    await host.send()

    host.assert_failed(REPEAT)
    assert amounts == [40]


async def test_a_rejected_call_may_be_approved_later(serve, framework):
    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY, PAY), gated=[pay]))
    await host.send()

    await host.decide(False)
    await host.decide(True)

    assert (host.state, len(keys)) == ("COMPLETED", 1)


async def test_a_new_task_may_make_a_call_that_has_failed(serve, framework):
    pay, keys = payer(ERROR)
    host = await serve(framework.agent(Model(PAY, "It has failed.", PAY), [pay]))
    await host.send()

    await host.send(contextId=host.task.context_id)

    assert (host.state, len(keys)) == ("COMPLETED", 2)


async def test_a_sub_agent_that_has_failed_before_any_work_may_be_asked_again(serve, framework):
    async def recover(_turn):
        inner.turns = (PAY,) if len(outer.requests) > 1 else (429,)

    pay, keys = payer()
    inner = Model(before_turn=recover)
    outer = Model(ASK_CLERK, ASK_CLERK_AGAIN)
    host = await serve(framework.supervisor(outer, inner, [pay]))

    await host.send()

    assert (host.state, len(keys)) == ("COMPLETED", 1), host.text


@pytest.mark.parametrize(
    ("mark", "ending"), [(unmarked, "FAILED"), (read_only, "COMPLETED"), (idempotent, "COMPLETED")]
)
async def test_a_loop_of_edits_and_tests_needs_a_mark(serve, framework, mark, ending):
    def edit(text: str):
        """Edits the code."""
        edits.append(text)

    def run_tests():
        """Runs the tests."""
        return {"status": "passed" if len(edits) == 3 else "failed"}

    edits = []
    turns = [turn for text in "abc" for turn in [("edit", {"text": text}), ("run_tests", {})]]
    host = await serve(framework.agent(Model(*turns), [edit, mark(run_tests)]))

    await host.send()

    assert host.state == ending
    assert host.state == "COMPLETED" or ("a call of run_tests" in host.text and "read_only or idempotent" in host.text)


async def test_an_interrupted_node_is_in_doubt(serve, framework):
    pay, keys = payer(lambda: host.crash_once())
    host = await serve(framework.flow(framework.step("transfer", pay, unmarked)))

    await host.send()

    host.assert_failed("restarted during the node transfer")
    assert (len(keys), host.in_doubt) == (1, ["node:transfer"])


@pytest.mark.parametrize(
    ("fault", "mark", "then"),
    [
        (ERROR, unmarked, PAY),
        (ValueError(), unmarked, PAY),
        (ERROR, idempotent, PAY),
        (TimeoutError(), idempotent, REWORDED),
    ],
    ids=["a result", "an exception", "a key", "a lost response"],
)
async def test_a_crash_after_any_commit_forgets_no_failure(serve, framework, crash_after_commit, fault, mark, then):
    for number in itertools.count(1):
        pay, keys = payer(fault, mark=mark)
        host = await serve(framework.agent(Model(PAY, then), [pay], handles_errors=True))
        crash_after_commit(host, number)

        await host.send()
        await host.stop()

        # If the first call runs again and succeeds, the model's second call is another payment.
        assert len(keys) <= 1 if mark is unmarked else len(set(keys[:2])) <= 1, (number, host.text)
        if not host.has_crashed:
            break
