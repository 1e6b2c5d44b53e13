# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reports tool calls in a task's history, and decides from those reports whether a call may run again."""

import asyncio
import json
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import TypedDict, TypeGuard, cast

from a2a.server.tasks import TaskUpdater
from a2a.types import Task
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.tools import BaseTool
from langgraph.config import get_config
from langgraph.errors import GraphInterrupt, ParentCommand, is_invalid_resume
from langgraph.types import Command

from resume import CallInDoubtError, is_safe_to_repeat, report_part, tool_reports

from .checkpoints import messages_in
from .errors import TaskError
from .parts import json_text

# For a task that an earlier version of the adapter has begun.
_REPORT_DEFAULTS = {"id": "", "path": "", "safe_to_repeat": False}


class Call(TypedDict):
    """The report of a call. The operator reads the id and the name."""

    id: str  # the same each time that LangGraph repeats the node
    name: str
    path: str  # has the ids of the nodes that the call runs in, from the graph's down to the sub-agent's
    safe_to_repeat: bool


class CallLog:
    """The calls of one task, at any depth. A call is open from its report until that of its result.

    Tools that aren't async use it from their own threads.
    """

    def __init__(self, task: Task, updater: TaskUpdater) -> None:
        self._updater = updater
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.current_thread()
        self._closed = False
        self._unfinished: list[Future] = []  # running calls and unsent reports
        self._counts: Counter[str] = Counter()
        self._counts_lock = threading.Lock()

        self._calls: dict[str, Call] = {}
        self._results: dict[str, dict] = {}
        for kind, report in tool_reports(task):
            self._record(kind, {**_REPORT_DEFAULTS, **report})

        self._crashed: set[str] = set()  # open calls whose next run is a repetition
        self._raised: set[str] = set()  # open calls that have raised an exception
        self._finished_earlier: dict[str, dict] = {}

    def recover_from_crash(self, finished_nodes: set[str]) -> None:
        """Raises CallInDoubtError unless all open calls may run again, including those that only run a sub-agent."""
        interrupted = [call for call in self._calls.values() if self._is_open(call["id"])]
        forgotten = [call for call in self._calls.values() if _is_forgotten(call, finished_nodes)]

        if unsafe := [call["name"] for call in interrupted + forgotten if not call["safe_to_repeat"]]:
            raise CallInDoubtError(unsafe)

        self._crashed = {call["id"] for call in interrupted}

    def begin_run(self) -> None:
        """Prepares for a run of the graph, which starts each unfinished node from its beginning."""
        self._counts.clear()
        self._finished_earlier = dict(self._results)

    async def end_run(self) -> None:
        """Waits for the calls that outlive their node, as in a ToolNode where a parallel call has asked a question."""
        await self.flush()

        # The graph has handled these exceptions.
        for call_id in filter(self._is_open, self._raised):
            self._report_result(self._calls[call_id], {"response": "The tool raised an exception.", "status": "error"})
        await self.flush()

    async def flush(self) -> None:
        while self._unfinished:
            await asyncio.wrap_future(self._unfinished.pop())

    def close(self) -> None:
        """Keeps a tool's thread, which can't be canceled, from changing the task or starting another call."""
        self._closed = True

    def is_on_loop(self) -> bool:
        return threading.current_thread() is self._loop_thread

    def has_calls_in(self, node_id: str, name: str | None = None) -> bool:
        calls = [call for call in list(self._calls.values()) if node_id in call["path"]]
        return any(name in (None, call["name"]) for call in calls)

    def identify(self, tool: BaseTool, tool_call_id: str | None) -> Call:
        """Returns the call that the current node makes. The model's id isn't enough: it may be absent or repeated."""
        path = get_config()["configurable"].get("checkpoint_ns", "")
        key = f"{path.rpartition(':')[2]}/{tool.name}/{tool_call_id or ''}"
        with self._counts_lock:
            self._counts[key] += 1
            call_id = f"{key}#{self._counts[key]}"

        is_marked = any(map(is_safe_to_repeat, [tool, getattr(tool, "func", None), getattr(tool, "coroutine", None)]))
        return Call(id=call_id, name=tool.name, path=path, safe_to_repeat=is_marked)

    def stored_result(self, call: Call) -> ToolMessage | None:
        """Returns the result of a call that finished before its node was interrupted, or None if the tool is to run."""
        result = self._finished_earlier.get(call["id"])
        if result is None:
            return None

        if "replays" in result:
            return ToolMessage(
                result["response"], tool_call_id=result["replays"], name=call["name"], status=result["status"]
            )
        if not call["safe_to_repeat"]:
            raise TaskError(f"The graph would repeat a call of {call['name']}, which isn't marked as safe to repeat.")
        return None

    @contextmanager
    def running(self, call: Call) -> Iterator[None]:
        ended: Future = Future()
        ended.set_running_or_notify_cancel()  # so that a waiter can't cancel it
        self._unfinished.append(ended)
        try:
            yield
        except ParentCommand as handover:
            self.report_output(call, handover.args[0])
            raise
        except BaseException as error:
            is_asking = isinstance(error, GraphInterrupt) or is_invalid_resume(error)
            if not is_asking:
                self._raised.add(call["id"])
            raise
        finally:
            ended.set_result(None)

    def report_start(self, call: Call) -> Future:
        """Returns a future that is done once the report is stored. A call that continues after a question has one."""
        is_continued = self._is_open(call["id"]) and call["id"] not in self._crashed
        self._crashed.discard(call["id"])

        return self._send([] if is_continued else [("tool_call", dict(call))])

    def report_output(self, call: Call, output: object) -> Future:
        return self._report_result(call, _describe_output(output))

    def report_node_output(self, node_id: str, messages: list[BaseMessage]) -> None:
        """Reports the results in a node's output that the task lacks.

        A crash may have lost one. Others come from no tool, such as the error for a name that the model has invented.
        """
        # Next to the model's turn, a result is a structured answer, or part of a conversation that a subgraph returns.
        is_conversation = any(isinstance(message, AIMessage) for message in messages)

        for message in filter(_is_result, messages):
            call_id = f"{node_id}/{message.name}/{message.tool_call_id}#1"
            is_from_retry = call_id in self._raised and message.status != "error"

            if self._is_open(call_id) and not is_from_retry:
                self.report_output(self._calls[call_id], message)
                continue

            is_unreported = not is_conversation and not self.has_calls_in(node_id, message.name)
            if is_unreported:
                call = Call(id=call_id, name=message.name or "", path=node_id, safe_to_repeat=False)
                self._send([("tool_call", dict(call)), ("tool_result", _result(call, _describe_output(message)))])

    def _is_open(self, call_id: str) -> bool:
        return call_id in self._calls and call_id not in self._results

    def _report_result(self, call: Call, outcome: dict) -> Future:
        return self._send([("tool_result", _result(call, outcome))])

    def _record(self, kind: str, report: dict) -> None:
        if kind == "tool_result":
            self._results[report["id"]] = report
        else:
            self._calls[report["id"]] = cast(Call, report)
            self._results.pop(report["id"], None)

    def _send(self, reports: list[tuple[str, dict]]) -> Future:
        for kind, report in reports:
            self._record(kind, report)

        sent = asyncio.run_coroutine_threadsafe(self._publish(reports), self._loop)
        self._unfinished.append(sent)
        return sent

    async def _publish(self, reports: list[tuple[str, dict]]) -> None:
        if self._closed:
            raise TaskError("The task has already ended.")

        # The SDK moves this message to the task's history. As an artifact, it would be stored with every job.
        if reports:
            parts = [report_part(kind, report) for kind, report in reports]
            await self._updater.start_work(self._updater.new_agent_message(parts))


def _is_forgotten(call: Call, finished_nodes: set[str]) -> bool:
    """Returns True for a sub-agent's call that no checkpoint covers. With checkpointer=False, it would start over."""
    nodes = [step.rpartition(":")[2] for step in call["path"].split("|")]
    return len(nodes) > 1 and finished_nodes.isdisjoint(nodes)


def _is_result(message: BaseMessage) -> TypeGuard[ToolMessage]:
    """Leaves out two stand-ins for a result: LangChain 1.7's rejection, and close_unfinished_task's unnamed one."""
    is_decision = message.additional_kwargs.get("lc_source") == "hitl_interrupt_decision"
    return isinstance(message, ToolMessage) and bool(message.name) and not is_decision


def _result(call: Call, outcome: dict) -> dict:
    return {"id": call["id"], "name": call["name"], **outcome}


def _describe_output(output: object) -> dict:
    """Returns the evidence for a job's spec.expect.tools. A result whose status is "error" never matches."""
    match output:
        case ToolMessage(content=str(text), artifact=None):
            # The report has all of this message, so it can stand in for another run.
            return {"response": text, "status": output.status, "replays": output.tool_call_id}
        case ToolMessage():
            return {"response": _response(output), "status": output.status}
        case Command(update={"messages": update}):
            results = [message for message in messages_in(update) if isinstance(message, ToolMessage)]
            return {"response": _response(results[-1]), "status": results[-1].status} if results else {"response": ""}
        case Command():
            return {"response": ""}
        case str():
            return {"response": output}
    return {"response": json_text(output)}


def _response(result: ToolMessage) -> dict | str:
    match result:
        case ToolMessage(artifact={"structured_content": dict(structured)}):
            # LangChain keeps an MCP tool's structured content beside the text that the model reads.
            return json.loads(json_text(structured))
        case ToolMessage(content=[*items]) if all(isinstance(item, str) for item in items):
            # LangChain takes a list of strings for the blocks of one text.
            return json_text(items)
    return str(result.text)
