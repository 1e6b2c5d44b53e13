# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What a task does if other code, or restored data, takes it over."""

import itertools
import shutil
import sqlite3
from contextlib import closing

import pytest
from bank import PAY, payer, unmarked
from frameworks import Model
from host import message, until

from delegation_agent import idempotent

NO_LONGER_ASKED = "no longer asks the question"
ASK_CLERK = ("clerk", {"request": "Pay"})


@pytest.mark.parametrize("approves", [False, True])
async def test_a_reply_fails_the_task_if_its_approval_was_removed(serve, framework, approves):
    def delete():
        """Still needs an approval."""

    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY, PAY), gated=[pay, delete]))
    await host.send()

    await host.roll_out(framework.agent(Model(PAY, PAY), [pay], gated=[delete]))
    await host.decide(approves)

    host.assert_failed(NO_LONGER_ASKED)
    assert keys == []


async def test_a_sub_agents_rejected_call_doesnt_run_if_its_approval_was_removed(serve, framework):
    pay, keys = payer()
    host = await serve(framework.supervisor(Model(ASK_CLERK), Model(PAY), gated=[pay]))
    await host.send()

    await host.roll_out(framework.supervisor(Model(ASK_CLERK), Model(PAY), [pay]))
    await host.decide(False)

    host.assert_failed("code has changed")
    assert keys == []


async def test_a_rejection_holds_if_the_rollout_comes_at_any_moment_after_it(serve, framework, crash_after_commit):
    for number in itertools.count(1):
        pay, keys = payer()
        host = await serve(framework.agent(Model(PAY), gated=[pay]))
        await host.send()
        host.create_app = framework.agent(Model(PAY), [pay])
        crash_after_commit(host, number)

        await host.decide(False)
        await host.stop()

        assert keys == [], number
        if not host.has_crashed:
            break


@pytest.mark.parametrize(("approves", "runs"), [(True, 1), (False, 0)])
async def test_a_new_prompt_and_a_new_tool_fail_no_task(serve, framework, approves, runs):
    def track():
        """Is new."""

    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY), gated=[pay]))
    await host.send()

    await host.roll_out(framework.agent(Model(PAY), [track], gated=[pay], prompt="Be brief."))
    await host.decide(approves)

    assert (host.state, len(keys)) == ("COMPLETED", runs), host.text


@pytest.mark.parametrize("nested", [False, True], ids=["top", "nested"])
@pytest.mark.parametrize("renamed", ["transfer", "review"], ids=["a finished node", "the node that asks"])
async def test_a_task_fails_if_a_node_that_it_has_reached_is_renamed(serve, framework, renamed, nested):
    def build(**names):
        transfer = framework.step(names.get("transfer", "transfer"), pay, unmarked)
        review = framework.step(names.get("review", "review"), pay, unmarked, question="Pay again?")
        return framework.flow(transfer, review, nested=nested)

    pay, keys = payer()
    host = await serve(build())
    await host.send()

    await host.roll_out(build(**{renamed: "other"}))
    await host.answer(True)

    host.assert_failed(f"no longer has the node {renamed}")
    assert len(keys) == 1


@pytest.mark.parametrize("nested", [False, True], ids=["top", "nested"])
async def test_an_interrupted_node_doesnt_run_with_another_key_under_a_new_name(serve, framework, nested):
    pay, keys = payer(lambda: host.crash_once())
    host = await serve(framework.flow(framework.step("transfer", pay, idempotent), nested=nested))
    host.create_app = framework.flow(framework.step("other", pay, idempotent), nested=nested)

    await host.send()

    host.assert_failed("no longer has the node transfer")
    assert len(keys) == 1


async def test_a_node_that_still_asks_gets_its_yes_after_a_restart(serve, framework):
    pay, keys = payer()
    host = await serve(framework.flow(framework.step("review", pay, unmarked, question="Pay?")))
    await host.send()

    await host.restart()
    await host.answer(True)

    assert (host.state, len(keys)) == ("COMPLETED", 1), host.text


async def test_a_node_gets_a_no_from_the_process_that_has_asked(serve, framework):
    pay, keys = payer()
    host = await serve(framework.flow(framework.step("review", pay, unmarked, question="Pay?")))
    await host.send()

    await host.answer(False)

    assert (host.state, keys) == ("COMPLETED", []), host.text


@pytest.mark.parametrize("no", [False, "no", "Rejected: too much", {"approved": False}], ids=str)
async def test_after_a_restart_a_no_ends_the_task_before_a_node_can_ignore_it(serve, framework, no):
    pay, keys = payer()
    host = await serve(framework.flow(framework.step("review", pay, unmarked, question="Pay?")))
    await host.send()

    await host.roll_out(framework.flow(framework.step("review", pay, unmarked)))
    await host.answer(no)

    host.assert_failed("The reply says no, and the agent has restarted")
    assert (keys, host.in_doubt) == ([], [])


def give_new_id(data):
    with closing(sqlite3.connect(data / "tasks.db", autocommit=True)) as tasks:
        tasks.execute("UPDATE store SET id = hex(randomblob(16))")


@pytest.mark.parametrize("gated", [False, True], ids=["running", "asking"])
async def test_a_restored_task_fails_in_doubt(serve, framework, tmp_path, gated):
    async def think(_turn):
        await until(lambda: gated or (tmp_path / "backup").exists())

    pay, keys = payer(mark=idempotent)
    model = Model(PAY, before_turn=think)
    host = await serve(framework.agent(model, **{"gated" if gated else "tools": [pay]}), tmp_path / "live")
    await host.deliver(message())
    await (host.settle() if gated else until(lambda: model.requests))
    await host.stop()
    shutil.copytree(tmp_path / "live", tmp_path / "backup")

    give_new_id(tmp_path / "backup")
    restored = await serve(host.create_app, tmp_path / "backup")
    restored.task = host.task
    await restored.poll()

    restored.assert_failed("restored from a backup")
    assert (keys, restored.in_doubt[-1]) == ([], "unrecorded-work")


async def test_a_task_that_begins_after_a_restore_survives_a_restart(serve, framework, tmp_path):
    pay, keys = payer()
    host = await serve(framework.agent(Model(PAY), gated=[pay]), tmp_path)
    give_new_id(tmp_path)
    await host.restart()
    await host.send()

    await host.restart()
    await host.decide(True)

    assert (host.state, len(keys)) == ("COMPLETED", 1)
