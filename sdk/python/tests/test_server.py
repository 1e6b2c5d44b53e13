# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The server's rules, with an executor that has no framework."""

import asyncio
import json
import sqlite3
from contextlib import closing
from functools import partial

import pytest
from a2a.server.agent_execution import AgentExecutor
from a2a.server.tasks import TaskUpdater
from a2a.types import AgentCard, AgentExtension, Message, Part
from bank import ERROR, payer, unmarked
from host import Host, message, until
from starlette.authentication import AuthCredentials, AuthenticationBackend, SimpleUser
from starlette.responses import PlainTextResponse
from starlette.routing import Route

from delegation_agent import Settings, ToolCalls, create_app, idempotency_key, idempotent
from delegation_agent.repeats import request_digest
from delegation_agent.server import card
from delegation_agent.storage import messages
from delegation_agent.storage.database import DatabaseInUseError
from delegation_agent.storage.feed import Feed

AS_FORMAT_5 = """
DROP TABLE failed_calls; DROP TABLE inner_work; DROP INDEX unpruned_conversations;
ALTER TABLE store DROP COLUMN opened_as; ALTER TABLE conversations DROP COLUMN pruned;
UPDATE tasks SET progress = json_remove(progress, '$.asked_in', '$.failure');
PRAGMA user_version = 1;
"""


@idempotent
class Clerk(AgentExecutor):
    """Asks if the message says so, and otherwise calls its tools."""

    def __init__(self, *tools):
        self.tools = tools
        self.runs = []

    async def execute(self, context, event_queue):
        self.runs.append(context)
        updater = TaskUpdater(event_queue, context.task_id, context.context_id)
        if context.get_user_input() == "Ask":
            await updater.requires_input(updater.new_agent_message([Part(text="Sure?")]))
            return

        calls = ToolCalls()
        for tool in self.tools:
            await calls.call(tool, "17")
        await updater.complete()

    async def cancel(self, context, event_queue):
        pass


class Tokens(AuthenticationBackend):
    async def authenticate(self, conn):
        name = conn.headers.get("Authorization")
        return name and (AuthCredentials(), SimpleUser(name))


def serving(executor):
    return partial(create_app, executor)


async def refusal(host, sent, **options):
    return (await host.rpc("SendMessage", {"message": sent}, **options))["error"]


async def store_id(host):
    [extension] = (await host.card())["capabilities"]["extensions"]
    return extension["params"]["storeId"]


async def test_concurrent_copies_and_one_after_a_restart_start_one_task(serve):
    clerk, sent = Clerk(), message()
    host = await serve(serving(clerk))

    responses = await asyncio.gather(*(host.rpc("SendMessage", {"message": sent}) for _ in range(8)))
    await host.restart()
    responses.append(await host.rpc("SendMessage", {"message": {**sent, "metadata": {"attempt": 2}}}))

    assert len({response["result"]["task"]["id"] for response in responses}) == 1
    assert len(clerk.runs) == 1


async def test_a_copy_of_a_reply_doesnt_answer_the_next_question(serve):
    clerk = Clerk()
    host = await serve(serving(clerk))
    await host.send("Ask")
    await host.reply("Ask", messageId="reply")

    await host.reply("Ask", messageId="reply")

    assert (host.state, len(clerk.runs)) == ("INPUT_REQUIRED", 2)


async def test_a_known_id_with_another_body_is_refused(serve):
    host = await serve(serving(Clerk()))
    await host.send("Pay 17", messageId="m")

    error = await refusal(host, message("Pay 18", messageId="m"))

    assert error["data"][0]["reason"] == "MESSAGE_ID_MISMATCH"


async def test_a_message_to_a_busy_task_is_refused_and_forgotten(serve):
    async def pay(order):
        await asyncio.Event().wait()

    host = await serve(serving(Clerk(pay)))
    await host.deliver(message())

    error = await refusal(host, message(messageId="m", taskId=host.task.id))

    assert error["message"] == "The task doesn't wait for a reply."
    await host.deliver(message(messageId="m"))


async def test_a_caller_cant_write_as_the_agent(serve):
    host = await serve(serving(Clerk()))

    error = await refusal(host, message(role="ROLE_AGENT"))

    assert error["message"].startswith("role:")


async def test_a_store_keeps_its_id_and_an_empty_one_gets_another(serve):
    host, other = await serve(serving(Clerk())), await serve(serving(Clerk()))
    before = await store_id(host)

    await host.restart()

    assert await store_id(host) == before != await store_id(other)


async def test_a_second_process_cant_use_the_same_files(serve, tmp_path):
    await serve(serving(Clerk()), tmp_path)

    with pytest.raises(DatabaseInUseError, match="Run one replica"):
        await serve(serving(Clerk()), tmp_path)


async def test_the_files_of_a_later_release_are_refused(serve, tmp_path):
    sqlite3.connect(tmp_path / "tasks.db", autocommit=True).execute("PRAGMA user_version = 99").connection.close()

    with pytest.raises(RuntimeError, match="later release"):
        await serve(serving(Clerk()), tmp_path)


async def test_tasks_are_listed_in_pages_with_the_latest_first(serve):
    host = await serve(serving(Clerk()))
    ids = []
    for context_id in "aaab":
        await host.send(contextId=context_id)
        ids.append(host.task.id)

    first = (await host.rpc("ListTasks", {"contextId": "a", "pageSize": 2}))["result"]
    rest = (await host.rpc("ListTasks", {"contextId": "a", "pageToken": first["nextPageToken"]}))["result"]

    assert [task["id"] for task in first["tasks"] + rest["tasks"]] == ids[2::-1]
    assert (first["totalSize"], rest["nextPageToken"]) == (3, "")


async def test_a_stream_ends_with_its_task(serve):
    host = await serve(serving(Clerk()))

    response = await host.post("SendStreamingMessage", {"message": message()})

    assert "TASK_STATE_COMPLETED" in response.text.strip().splitlines()[-1]


async def test_a_canceled_task_starts_no_further_call_and_shows_its_open_one(serve):
    started = []

    async def pay(order):
        started.append(order)
        with pytest.raises(asyncio.CancelledError):
            await asyncio.Event().wait()

    host = await serve(serving(Clerk(pay, pay)))
    await host.deliver(message())
    await until(lambda: started)

    await host.rpc("CancelTask", {"id": host.task.id})
    await host.drain()
    await host.poll()

    assert (host.state, len(host.calls), host.results, started) == ("CANCELED", 1, [], ["17"])


async def test_an_executor_without_a_mark_doesnt_run_again(serve):
    class Payer(AgentExecutor):
        async def execute(self, context, event_queue):
            runs.append(context)
            host.crash_once()

        cancel = execute

    runs = []
    host = await serve(serving(Payer()))

    await host.send()

    host.assert_failed("The agent restarted during the executor Payer")
    assert len(runs) == 1


@pytest.mark.parametrize(("reply", "ending", "runs"), [("approve", "COMPLETED", 1), ("reject", "FAILED", 0)])
async def test_after_a_restart_a_rejection_lets_an_executor_make_no_call(serve, reply, ending, runs):
    pay, keys = payer()
    host = await serve(serving(Clerk(pay)))
    await host.send("Ask")

    await host.restart()
    await host.reply(reply)

    assert (host.state, len(keys)) == (ending, runs)


@pytest.mark.parametrize(("mark", "ending", "runs"), [(unmarked, "FAILED", 1), (idempotent, "COMPLETED", 2)])
async def test_an_executor_repeats_a_failed_call_only_with_a_mark_and_its_key(serve, mark, ending, runs):
    pay, keys = payer(ERROR, mark=mark)
    host = await serve(serving(Clerk(pay, pay)))

    await host.send()

    assert (host.state, len(keys), len(set(keys))) == (ending, runs, 1)


@pytest.mark.parametrize(
    ("text", "was_begun", "ending"),
    [("Pay", True, "FAILED"), ("Pay", False, "COMPLETED"), ("Ask", True, "INPUT_REQUIRED")],
)
async def test_format_5_opens_and_fails_only_what_an_example_has_left_running(serve, tmp_path, text, was_begun, ending):
    pay, _ = payer(lambda: host.crash_once(), mark=idempotent)
    host = await serve(serving(Clerk(pay)), tmp_path)
    await host.deliver(message(text))
    await (host.settle() if text == "Ask" else until(lambda: host.has_crashed))
    await host.stop()
    with closing(sqlite3.connect(tmp_path / "tasks.db", autocommit=True)) as tasks:
        tasks.executescript(AS_FORMAT_5)
        tasks.execute("UPDATE tasks SET progress = json_set(progress, '$.inherited', json(?))", [json.dumps(was_begun)])

    await host.restart()
    await host.settle()

    assert host.state == ending
    assert ("unrecorded-work" in host.in_doubt) == (ending == "FAILED")


async def test_a_reply_and_a_stream_leave_the_history_to_a_poll(serve, monkeypatch):
    may_finish = asyncio.Event()

    async def pay(order):
        await may_finish.wait()

    host = await serve(serving(Clerk(pay)))
    await host.send("Ask")
    await host.deliver(message("Yes", taskId=host.task.id))
    assert len(host.task.history) == 1

    join = Feed._join
    monkeypatch.setattr(Feed, "_join", lambda *args: (join(*args), may_finish.set()))
    stream = await host.post("SubscribeToTask", {"id": host.task.id})
    first_event = json.loads(stream.text.splitlines()[0].removeprefix("data:"))

    assert len(first_event["result"]["task"]["history"]) == 1
    assert len((await host.poll()).history) > 3


async def test_a_resumed_task_keeps_its_caller_and_its_requests_metadata(serve):
    @idempotent
    async def pay(order):
        host.crash_once()

    clerk = Clerk(pay)
    host = await serve(serving(clerk), authentication=Tokens())
    request = {"message": message(), "metadata": {"team": "a"}, "configuration": {"returnImmediately": True}}
    await host.rpc("SendMessage", request, headers={"Authorization": "anna"})
    await until(lambda: host.has_crashed)

    await host.restart()
    await until(lambda: len(clerk.runs) == 2)

    assert (clerk.runs[1].call_context.user.user_name, clerk.runs[1].metadata) == ("anna", {"team": "a"})


async def test_authentication_keeps_strangers_out_and_callers_apart(serve):
    host = await serve(serving(Clerk()), authentication=Tokens())
    anna, ben = {"headers": {"Authorization": "anna"}}, {"headers": {"Authorization": "ben"}}
    task = (await host.rpc("SendMessage", {"message": message("Ask")}, **anna))["result"]["task"]

    assert (await host.post("GetTask", {"id": task["id"]})).status_code == 401
    assert (await host.rpc("GetTask", {"id": task["id"]}, **ben))["error"]["code"] == -32001
    assert (await host.rpc("ListTasks", {}, **ben))["result"]["tasks"] == []
    assert (await refusal(host, message(taskId=task["id"]), **ben))["code"] == -32001
    assert "another caller" in (await refusal(host, message(contextId=task["contextId"]), **ben))["message"]


async def test_a_user_can_add_routes_and_a_card(serve):
    own = AgentCard(name="Mine", capabilities={"extensions": [AgentExtension(uri="urn:mine")]})

    host = await serve(serving(Clerk()), card=own, routes=[Route("/hello", PlainTextResponse("Hello"))])

    served = await host.card()
    assert (await host.http.get("/hello")).text == "Hello"
    assert served["name"] == "Mine"
    assert [extension["uri"] for extension in served["capabilities"]["extensions"]] == ["urn:mine", card.DEDUPLICATION]


@pytest.mark.parametrize(("digest", "status"), [("8d9001d32c6a703d95921a77115050f3", 200), ("0" * 32, 403)])
async def test_only_the_listed_namespaces_are_served(serve, tmp_path, digest, status):
    host = await serve(serving(Clerk()), settings=Settings(data=tmp_path, namespaces=["shop"]))

    response = await host.post("ListTasks", {}, headers={"X-A2a-Namespace-Digest": digest})

    assert response.status_code == status
    assert ("X-A2a-Namespace-Refused" in response.headers) == (status == 403)


@pytest.mark.parametrize(("name", "value"), [("PORT", "http"), ("RESUME_DELAY_SECONDS", "45s"), ("PUBLIC_URL", "shop")])
def test_a_wrong_variable_is_named(monkeypatch, name, value):
    monkeypatch.setenv(name, value)

    with pytest.raises(SystemExit, match=f"{name} is '{value}'"):
        Settings()


def test_a_misspelled_option_is_named():
    with pytest.raises(TypeError, match="no option autentication"):
        create_app(Clerk(), autentication=Tokens())


# These values are stored, or were sent to an API. See docs/contributing/formats.md.
def test_the_digests_of_a_message_stay_the_same():
    sent = Message(parts=[Part(text="Pay", metadata={})], context_id="c", reference_task_ids=["t"])

    assert messages.content_digest(sent) == "7c058eefc9b611832b1d76fa3884b6f3bb1cfa32e807509f4abda33cda750f33"
    assert messages.address_digest(sent) == "f61cd5257ac683d333d6ca8f6ed926494efc520258c7dc912fc4740787ab9593"


def test_the_digest_of_a_failed_call_stays_the_same():
    assert (
        request_digest("pay", {"order": "17", "amount": 40.0})
        == "5daf9669b7b71581a3aba9fe7ea8416cfb352703934eef66c875bcd60f3c7fbc"
    )


async def test_the_key_of_a_call_stays_the_same(tmp_path, monkeypatch):
    async def pay(order):
        keys.append(idempotency_key())

    keys = []
    monkeypatch.setattr(messages, "uuid", type("Ids", (), {"uuid4": lambda: "t"}))
    host = await Host(serving(Clerk(pay)), tmp_path).start()

    await host.send(messageId="m")
    await host.stop()

    assert keys == ["c505b65311115388830e6639d0a3ee01"]
