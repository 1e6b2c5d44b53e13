# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Failed saves, crashes after each commit, pruning, and the size of the files."""

import asyncio
import importlib.util
import itertools
import resource
import sqlite3
import time
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import pytest
from frameworks import Adk, LangGraph, Model
from google.genai.types import Part
from host import PATIENCE, message, until

import delegation_agent
from delegation_agent import adk, langgraph
from delegation_agent.storage import database

EXAMPLES = Path(__file__).parents[3] / "examples"
DAY = 24 * 60 * 60
PAY = ("pay", {})


@contextmanager
def full_volume():
    """No file of this process can be written."""
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def query(path, statement, *values):
    with closing(sqlite3.connect(path, autocommit=True)) as connection:
        return connection.execute(statement, values).fetchall()


def stored_texts(data):
    """Returns all rows of an agent's databases, and the names of its other files."""
    rows = [str(file) for file in data.glob("files/**/*") if file.is_file()]
    for path in data.glob("*.db"):
        for [table] in query(path, "SELECT name FROM sqlite_schema WHERE type = 'table'"):
            rows += map(str, query(path, f"SELECT * FROM {table}"))
    return "\n".join(rows)


@pytest.mark.parametrize("moment", ["model", "tool"])
async def test_after_a_failed_save_nothing_starts_until_the_save_works(serve, framework, monkeypatch, moment):
    async def reach(place):
        if place == moment and not is_reached.is_set():
            is_reached.set()
            await is_full.wait()

    async def pay() -> dict:
        """Pays."""
        payments.append(1)
        await reach("tool")
        return {"state": "paid"}

    monkeypatch.setattr(database, "RETRY_SECONDS", 0.01)
    payments, is_reached, is_full = [], asyncio.Event(), asyncio.Event()
    host = await serve(framework.agent(Model(PAY, PAY, before_turn=lambda _turn: reach("model")), [pay]))
    await host.deliver(message())
    await is_reached.wait()
    before = len(payments)

    with full_volume():
        is_full.set()
        await until(lambda: not host.app.state.supervisor._database.gate.is_open)
        refused = await host.post("SendMessage", {"message": message()})
        await host.poll()
        during = (refused.status_code, host.state, len(payments))
    await host.settle()

    assert during == (429, "WORKING", before)
    assert (host.state, len(payments), len(host.results)) == ("COMPLETED", 2, 2)


async def test_an_idle_agent_refuses_the_messages_after_a_failed_save_but_no_copy(serve, framework, monkeypatch):
    def send(sent):
        return asyncio.create_task(host.post("SendMessage", {"message": sent}))

    monkeypatch.setattr(database, "RETRY_SECONDS", 0.01)
    accepted, pending = message(), message()
    host = await serve(framework.agent(Model()))
    await host.deliver(accepted)
    await host.settle()

    with full_volume():
        waiting = [send(pending)]
        await until(lambda: not host.app.state.supervisor._database.gate.is_open)
        waiting.append(send(pending))
        refused, copy = await asyncio.wait_for(asyncio.gather(send(message()), send(accepted)), PATIENCE)
    responses = [response.json()["result"]["task"]["id"] for response in await asyncio.gather(*waiting)]

    assert (refused.status_code, copy.json()["result"]["task"]["id"]) == (429, host.task.id)
    assert responses[0] == responses[1]
    assert (await host.rpc("ListTasks", {}))["result"]["totalSize"] == 2


def load_example(name, monkeypatch):
    """Returns an example whose tools have no mark."""
    monkeypatch.setenv("OPENAI_API_KEY", "none")
    mark = delegation_agent.idempotent
    monkeypatch.setattr(delegation_agent, "idempotent", lambda step: mark(step) if isinstance(step, type) else step)

    spec = importlib.util.spec_from_file_location(name.replace("-", "_"), EXAMPLES / name / "agent.py")
    example = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(example)
    return example


def example_app(name, monkeypatch):
    """Returns an example, its create_app, and the shop's events for one job."""
    model = Model(("ship", {"order": "17"}), ("refund", {"order": "17"}))
    match name:
        case "python":
            example = load_example(name, monkeypatch)
            return example, partial(delegation_agent.create_app, example.Shop()), ["refunded", "notified"]
        case "python-adk":
            example = load_example(name, monkeypatch)
            example.agent.model = Adk.chat(model)
            return example, partial(adk.create_app, example.agent), ["shipped", "refunded"]

    chat = LangGraph.chat(model)
    monkeypatch.setattr("langchain_openai.ChatOpenAI", lambda **_options: chat)
    example = load_example(name, monkeypatch)
    return example, partial(langgraph.create_app, example.graph), ["shipped", "refunded"]


@pytest.mark.parametrize("name", ["python", "python-adk", "python-langgraph"])
async def test_an_example_runs_nothing_twice_after_a_crash_at_any_commit(serve, crash_after_commit, monkeypatch, name):
    async def call_shop(order, event, *_key):
        events.append(event)
        return {"order": order, "state": event}

    example, create_app, all_events = example_app(name, monkeypatch)
    example.call_shop = call_shop

    for number in itertools.count(1):
        events = []
        host = await serve(create_app)
        crash_after_commit(host, number)

        await host.send("Refund order 17")
        if host.state == "INPUT_REQUIRED":
            assert "refunded" not in events, number
            await host.decide(True)

        if host.state == "COMPLETED":
            assert events == all_events, number
        else:
            host.assert_failed("The agent restarted during a call")
            assert events == all_events[: len(events)], number
        assert (await host.rpc("ListTasks", {}))["result"]["totalSize"] == 1, number

        await host.stop()
        if not host.has_crashed:
            break


async def test_a_conversation_is_pruned_30_days_after_all_of_its_tasks_have_ended(serve, framework, tmp_path):
    def pay():
        """Pays."""

    def age(days):
        query(
            tmp_path / "tasks.db", "UPDATE tasks SET written = ? WHERE id = ?", time.time() - days * DAY, host.task.id
        )

    async def finish(context_id, days):
        await host.send(contextId=context_id)
        if host.state == "INPUT_REQUIRED":
            await host.decide(True)
        age(days)
        return host.task.id

    host = await serve(framework.agent(Model(PAY), gated=[pay]), tmp_path)
    kept = [await finish("recent", 29), await finish("revised", 60), await finish("revised", 1)]
    await host.send(contextId="asking")
    age(60)
    kept.append(host.task.id)
    pruned = await finish("ancient", 31)

    await host.restart()
    await until(lambda: query(tmp_path / "tasks.db", "SELECT id FROM conversations WHERE pruned") == [("ancient",)])
    assert stored_texts(tmp_path).count("ancient") == 1

    tasks = (await host.rpc("ListTasks", {}))["result"]["tasks"]
    assert {task["id"] for task in tasks} == set(kept)

    revision = message(contextId="ancient", referenceTaskIds=[pruned])
    assert "no longer has the task" in (await host.rpc("SendMessage", {"message": revision}))["error"]["message"]

    follow_up = message(contextId="ancient")
    assert "Use another contextId" in (await host.rpc("SendMessage", {"message": follow_up}))["error"]["message"]


async def test_pruning_deletes_the_files_that_adks_tools_have_saved(serve, tmp_path):
    async def pay(tool_context):
        """Pays."""
        await tool_context.save_artifact("receipt.txt", Part(text="Paid."))

    host = await serve(Adk.agent(Model(PAY), [pay]), tmp_path)
    await host.send()
    assert "receipt.txt" in stored_texts(tmp_path)
    query(tmp_path / "tasks.db", "UPDATE tasks SET written = 0")

    await host.restart()

    await until(lambda: "receipt.txt" not in stored_texts(tmp_path))


async def test_the_files_grow_in_proportion_to_a_task(serve, framework, tmp_path):
    def pay():
        """Pays."""
        return "x" * 20_000

    host = await serve(framework.agent(Model(*[PAY] * 30), [pay]), tmp_path)

    await host.send()
    await host.stop()

    host.assert_completed()
    assert sum(file.stat().st_size for file in tmp_path.glob("*.db")) < 8 * 30 * 20_000
