# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What both frameworks do about the tools of a real MCP server, which runs in a process of its own."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
from frameworks import Adk, Model
from host import message, until

from delegation_agent.server.card import REPORTED_WORK


class Server:
    def __init__(self, directory):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.port = listener.getsockname()[1]

        self.url = f"http://127.0.0.1:{self.port}/mcp"
        self.ledger = directory / "ledger"
        self.ledger.touch()
        program = Path(__file__).with_name("mcp_server.py")
        self.process = subprocess.Popen([sys.executable, program, str(self.port), self.ledger])

    def listens(self):
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self):
        self.process.kill()
        self.process.wait()

    @property
    def keys(self):
        """Has an entry for each call."""
        return self.ledger.read_text().splitlines()


@pytest.fixture
async def server(tmp_path):
    server = Server(tmp_path)
    await until(server.listens)
    yield server
    server.kill()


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


@pytest.mark.parametrize(("tool", "fault"), [("create", "declined"), ("create", "invalid"), ("query", "slow")])
async def test_the_model_gets_a_refusal_and_a_read_only_tools_timeout(serve, framework, server, tool, fault):
    host = await serve(framework.mcp_agent(calls_twice(tool, fault), server.url))

    await host.send()

    assert (host.state, len(server.keys)) == ("COMPLETED", 2), host.text
    assert host.calls[0][1].get("readOnly", False) == (tool == "query")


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


async def test_a_task_fails_if_its_server_is_down(serve, framework, server):
    host = await serve(framework.mcp_agent(Model(("query", {"fault": ""}), "It is paid."), server.url))
    server.kill()

    await host.send()

    host.assert_failed("can't load the tools" if framework is Adk else "can't reach the MCP server")


async def test_a_task_fails_if_its_server_goes_away_before_an_approval(serve, server):
    model = Model(("create", {"fault": ""}), "It is paid.")
    host = await serve(Adk.mcp_agent(model, server.url, require_confirmation=True))
    await host.send()
    server.kill()
    await host.restart()

    await host.decide(True)

    host.assert_failed("can't load the tools")
    assert len(model.requests) == 1


async def test_a_task_fails_if_the_server_lacks_a_configured_tool(serve, server):
    host = await serve(Adk.mcp_agent(Model("It is paid."), server.url, tool_filter=["create", "wire"]))

    await host.send()

    host.assert_failed(f"names wire, which the MCP server at 127.0.0.1:{server.port} lacks")
