# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What each framework does about the tools of a real MCP server, which runs in a process of its own."""

import asyncio
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from frameworks import Adk, Model
from host import message, until

from delegation_agent import outages
from delegation_agent.server.card import REPORTED_WORK

CREATE = ("create", {"fault": ""})


class Server:
    def __init__(self, directory):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.port = listener.getsockname()[1]

        self.url = f"http://127.0.0.1:{self.port}/mcp"
        self.ledger = directory / "ledger"
        self.ledger.touch()

    async def start(self):
        program = Path(__file__).with_name("mcp_server.py")
        self.process = subprocess.Popen([sys.executable, program, str(self.port), self.ledger])
        await until(self.listens)

    def listens(self):
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self):
        self.process.kill()
        self.process.wait()

    def dies_before_first_call(self, *turns):
        """Returns a model during whose first turn the server goes down, when the agent already has its tools."""

        async def kill_once(_turn):
            if len(model.requests) == 1:
                self.kill()

        model = Model(*turns, before_turn=kill_once)
        return model

    async def gateway(self, status):
        """Takes the server's place, and responds to each request with a status."""

        async def respond(reader, writer):
            await reader.read(65536)
            writer.write(b"HTTP/1.1 %d No\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status)
            writer.write_eof()
            await reader.read()
            writer.close()

        self.kill()
        return await asyncio.start_server(respond, "127.0.0.1", self.port)

    @property
    def keys(self):
        """Has an entry for each call."""
        return self.ledger.read_text().splitlines()


@pytest.fixture
async def server(tmp_path, monkeypatch):
    monkeypatch.setattr(outages, "MAX_DELAY_SECONDS", outages.FIRST_DELAY_SECONDS)
    server = Server(tmp_path)
    await server.start()
    yield server
    server.kill()


async def is_waiting(host):
    """Returns True if the task's last report withdraws a call."""
    await host.poll()
    return any("unsent" in part.metadata for part in host.task.status.message.parts)


def calls_twice(tool, fault, **arguments):
    return Model(*[(tool, {"fault": fault, **arguments})] * 2)


@pytest.mark.parametrize(
    ("tool", "fault"), [("create", "slow"), ("create", "exit"), ("create", "404"), ("scale", "slow")]
)
async def test_a_call_whose_answer_is_lost_stays_open_and_fails_the_task(serve, framework, server, tool, fault):
    host = await serve(framework.mcp_agent(calls_twice(tool, fault), server.url))

    await host.send()

    host.assert_failed(f"no answer to a call of {tool}")
    assert (len(server.keys), len(host.calls), host.results) == (1, 1, [])


@pytest.mark.parametrize(("tool", "fault"), [("scale", "declined"), ("create", "invalid"), ("query", "slow")])
async def test_the_model_gets_a_refusal_and_a_read_only_tools_timeout(serve, framework, server, tool, fault):
    host = await serve(framework.mcp_agent(calls_twice(tool, fault), server.url))

    await host.send()

    assert (host.state, len(server.keys)) == ("COMPLETED", 2), host.text
    assert host.calls[0][1].get("readOnly", False) == (tool == "query")


async def test_a_call_that_the_server_has_failed_doesnt_run_again(serve, framework, server):
    host = await serve(framework.mcp_agent(calls_twice("create", "declined"), server.url))

    await host.send()

    host.assert_failed("would repeat a call of create")
    assert len(server.keys) == 1


async def test_a_repeat_gets_the_failed_calls_key_whatever_key_the_model_invents(serve, framework, server):
    model = Model(*[("pay", {"fault": "declined", "key": key}) for key in "ab"])
    host = await serve(framework.mcp_agent(model, server.url))

    await host.send()

    assert server.keys[0] == server.keys[1]


async def test_hints_count_only_at_a_trusted_server(serve, framework, server):
    host = await serve(framework.mcp_agent(calls_twice("query", "exit"), server.url, trusted=False))

    await host.send()

    host.assert_failed("no answer to a call of query")
    assert REPORTED_WORK in str(await host.card())


async def test_a_call_with_a_key_argument_runs_again_with_the_same_key(serve, framework, server):
    host = await serve(framework.mcp_agent(Model(("pay", {"fault": "slow", "key": "invented"})), server.url))
    await host.deliver(message())
    await until(lambda: server.keys)

    await host.restart()
    await host.settle()

    host.assert_completed()
    assert server.keys[0] == server.keys[1] != "invented"


async def test_a_call_waits_for_its_server_and_runs_once(serve, framework, server):
    host = await serve(framework.mcp_agent(server.dies_before_first_call(CREATE), server.url))
    await host.deliver(message())
    await until(lambda: is_waiting(host))

    await server.start()
    await host.settle()

    assert (host.state, len(server.keys), host.in_doubt) == ("COMPLETED", 1, []), host.text


async def test_a_session_that_the_server_has_forgotten_is_replaced(serve, framework, server):
    host = await serve(framework.mcp_agent(Model(CREATE), server.url), mcp_wait=0)
    await host.send()

    server.kill()
    await server.start()
    await host.send()

    assert (host.state, len(server.keys)) == ("COMPLETED", 2), host.text


async def test_a_call_that_never_reaches_its_server_fails_the_task_and_isnt_in_doubt(serve, framework, server):
    model = server.dies_before_first_call(CREATE, "It is paid.")
    host = await serve(framework.mcp_agent(model, server.url), mcp_wait=1)

    await host.send()

    host.assert_failed("can't reach the MCP server for a call of create")
    assert (host.in_doubt, len(model.requests)) == ([], 1)
    assert all(metadata["unsent"] for _, metadata in host.reports("tool_result", "function_response"))


async def test_the_next_process_continues_a_call_that_waits_at_a_drain(serve, framework, server):
    host = await serve(framework.mcp_agent(server.dies_before_first_call(("create", {"fault": "slow"})), server.url))
    await host.deliver(message())
    await until(lambda: is_waiting(host))

    await host.drain()
    await host.stop()
    await server.start()
    await host.start()
    await until(lambda: server.keys)

    await host.poll()
    assert host.in_doubt == ["create"]


async def test_refused_credentials_fail_the_task_at_once(serve, framework, server):
    host = await serve(framework.mcp_agent(Model(CREATE), server.url), mcp_wait=3600)

    async with await server.gateway(401):
        await host.send()

    host.assert_failed("refuses its credentials")
    assert host.in_doubt == []


@pytest.mark.parametrize("status", [403, 503])
async def test_a_gateways_error_for_the_call_itself_is_no_proof(serve, framework, server, status):
    host = await serve(framework.mcp_agent(Model(("create", {"fault": str(status)})), server.url))

    await host.send()

    host.assert_failed("no answer to a call of create")
    assert host.in_doubt == ["create"]


async def test_adk_waits_until_it_can_list_the_tools(serve, server, caplog):
    host = await serve(Adk.mcp_agent(Model(CREATE), server.url))
    server.kill()
    await host.deliver(message())
    await until(lambda: "waits, because the agent can't load the tools" in caplog.text)

    await server.start()
    await host.settle()

    assert (host.state, len(server.keys)) == ("COMPLETED", 1), host.text


async def test_an_approved_call_isnt_in_doubt_if_adk_cant_list_the_tools(serve, server):
    model = Model(CREATE, "It is paid.")
    host = await serve(Adk.mcp_agent(model, server.url, require_confirmation=True), mcp_wait=0)
    await host.send()
    server.kill()
    await host.restart()

    await host.decide(True)

    host.assert_failed("can't load the tools")
    assert (len(model.requests), host.reports("tool_result")[-1][1].get("unsent")) == (1, True)


async def test_a_task_fails_if_the_server_lacks_a_configured_tool(serve, server):
    host = await serve(Adk.mcp_agent(Model("It is paid."), server.url, tool_filter=["create", "wire"]))

    await host.send()

    host.assert_failed(f"names wire, which the MCP server at 127.0.0.1:{server.port} lacks")
