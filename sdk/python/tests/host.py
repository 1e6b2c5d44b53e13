# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs an agent's app in the test's process, on real files, and calls it over A2A."""

import asyncio
import inspect
import json
import threading
import uuid
from contextlib import AsyncExitStack
from pathlib import Path

import httpx
from a2a.types import Part, Task, TaskState
from google.protobuf.json_format import MessageToDict, ParseDict

from delegation_agent import Settings
from delegation_agent.errors import TaskEndedError
from delegation_agent.reports import part_data, task_messages
from delegation_agent.run import current_run
from delegation_agent.storage.tasks import is_settled

PATIENCE = 60


async def until(condition):
    """Returns the first true value of a function, which may be async."""
    async with asyncio.timeout(PATIENCE):
        while True:
            value = condition()
            if value := await value if inspect.isawaitable(value) else value:
                return value
            await asyncio.sleep(0.01)


def message(*parts, **members):
    """Returns a user's message as JSON. A part may be a string."""
    parts = [{"text": part} if isinstance(part, str) else MessageToDict(part) for part in parts or ["Pay"]]
    return {"messageId": uuid.uuid4().hex, "role": "ROLE_USER", "parts": parts, **members}


class Host:
    """An agent with one current task. A crash leaves the files as a kill would, and `settle` then restarts the agent.

    `create_app` is called with the options at each start.
    """

    def __init__(self, create_app, data, *, mcp_wait=PATIENCE, **options):
        self.create_app = create_app
        self.options = {
            "settings": Settings(data=Path(data), resume_delay_seconds=0, mcp_wait_seconds=mcp_wait),
            **options,
        }
        self.task = None
        self.has_crashed = False
        self._needs_restart = threading.Event()
        self._running = AsyncExitStack()

    async def start(self):
        self.app = self.create_app(**self.options)
        await self._running.enter_async_context(self.app.router.lifespan_context(self.app))

        transport = httpx.ASGITransport(self.app, raise_app_exceptions=False)
        self.http = httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1", headers={"A2A-Version": "1.0"})
        return self

    async def stop(self):
        await self._running.aclose()

    async def restart(self):
        await self.stop()
        self._needs_restart.clear()
        await self.start()

    async def roll_out(self, create_app):
        """Restarts the agent with other code."""
        self.create_app = create_app
        await self.restart()

    async def drain(self):
        await asyncio.wait_for(self.app.state.supervisor.drain(), PATIENCE)

    def crash(self, database):
        self.has_crashed = True
        database.stop_writing()
        self._needs_restart.set()

    def crash_once(self):
        """Is for the agent's code, in any thread."""
        if not self.has_crashed:
            self.crash(current_run.get().database)
            raise TaskEndedError

    async def post(self, method, params, **options):
        return await self.http.post(
            "/a2a", json={"jsonrpc": "2.0", "id": 1, "method": method, "params": params}, **options
        )

    async def rpc(self, method, params, **options):
        return (await self.post(method, params, **options)).json()

    async def card(self):
        return (await self.http.get("/.well-known/agent-card.json")).json()

    async def deliver(self, sent):
        """Returns as soon as the agent has accepted a message. Like the operator, it replays it after a crash."""
        response = await self.rpc("SendMessage", {"message": sent, "configuration": {"returnImmediately": True}})
        if "result" not in response and self._needs_restart.is_set():
            await self.restart()
            return await self.deliver(sent)

        assert "result" in response, response
        self.task = ParseDict(response["result"]["task"], Task())

    async def send(self, *parts, **members):
        """Starts a task, and returns once it has ended or asks."""
        await self.deliver(message(*parts, **members))
        await self.settle()

    async def reply(self, *parts, **members):
        await self.send(*parts, taskId=self.task.id, **members)

    async def decide(self, approves, reason=None):
        """Replies to an approval of either framework as the operator does."""
        await self.deliver(self.decision(approves, reason))
        await self.settle()

    async def answer(self, value):
        """Gives a value to a question of the agent's own code, in either framework."""
        if self.task.artifacts:
            await self.reply(Part(data={"struct_value": {"resume": {self.form["id"]: value}}}))
            return

        [call] = [part_data(part) for part in self.task.status.message.parts if part.HasField("data")]
        response = {"id": call["id"], "name": call["name"], "response": {"result": value}}
        await self.reply(Part(data={"struct_value": response}, metadata={"adk_type": "function_response"}))

    def decision(self, approves, reason=None):
        calls = [part_data(part) for part in self.task.status.message.parts if part.HasField("data")]
        if calls:
            responses = [
                {"id": call["id"], "name": call["name"], "response": {"confirmed": approves}} for call in calls
            ]
            parts = [Part(data={"struct_value": r}, metadata={"adk_type": "function_response"}) for r in responses]
            return message(*parts, taskId=self.task.id, metadata={"comment": reason} if reason else {})

        if not self.task.artifacts:
            return message("approve" if approves else "reject", taskId=self.task.id)

        decision = {"type": "approve"} if approves else {"type": "reject", "message": reason or ""}
        if requests := self.form["value"].get("action_requests"):
            decision = {"decisions": [decision] * len(requests)}
        return message(Part(data={"struct_value": {"resume": {self.form["id"]: decision}}}), taskId=self.task.id)

    async def poll(self):
        self.task = ParseDict((await self.rpc("GetTask", {"id": self.task.id}))["result"], Task())
        return self.task

    async def settle(self):
        async def has_settled():
            if self._needs_restart.is_set():
                await self.restart()

            # A poll takes as long as a step, so polls during a run would make the tests half as fast.
            if any(run and not run.has_ended and run.task.id == self.task.id for run in self._runs):
                return False
            return is_settled((await self.poll()).status) and not self._needs_restart.is_set()

        await until(has_settled)

    @property
    def _runs(self):
        return self.app.state.supervisor._runs.values()

    @property
    def state(self):
        return TaskState.Name(self.task.status.state).removeprefix("TASK_STATE_")

    @property
    def text(self):
        """The result of a completed task, or else its status message."""
        has_result = self.state == "COMPLETED" and self.task.artifacts
        parts = self.task.artifacts[-1].parts if has_result else self.task.status.message.parts
        return "".join(part.text for part in parts)

    @property
    def form(self):
        assert (self.state, self.task.artifacts[-1].name) == ("INPUT_REQUIRED", "Interrupt"), self.text
        return part_data(self.task.artifacts[-1].parts[0])

    def reports(self, *kinds):
        """Returns the data and the metadata of the history's parts of some kinds."""
        parts = [MessageToDict(part) for m in task_messages(self.task) for part in m.parts if part.metadata]
        return [(p["data"], p["metadata"]) for p in parts if any(kind in p["metadata"].values() for kind in kinds)]

    @property
    def calls(self):
        return self.reports("tool_call", "function_call")

    @property
    def results(self):
        return [data for data, _ in self.reports("tool_result", "function_response")]

    @property
    def in_doubt(self):
        """The names of the calls that the operator would count as in doubt."""
        open_calls = []
        for data, _ in self.reports("tool_call", "function_call", "tool_result", "function_response"):
            key = (data.get("id"), data["name"])
            if "response" not in data:
                open_calls.append(key)
            elif key in open_calls:
                open_calls.remove(key)
        return [name for _, name in open_calls if not name.startswith("adk_request_")]

    def assert_completed(self):
        assert self.state == "COMPLETED", self.text

    def assert_failed(self, cause):
        assert self.state == "FAILED", json.dumps(MessageToDict(self.task.status))
        assert cause in self.text, self.text
