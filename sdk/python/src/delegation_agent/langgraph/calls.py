# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reports tool calls in a task's history, and decides from those reports whether a call may run again."""

import json
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any, TypedDict, TypeGuard, cast

from a2a.types import Part, TaskArtifactUpdateEvent
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.tools import BaseTool
from langgraph.errors import GraphBubbleUp, GraphInterrupt, ParentCommand, is_invalid_resume
from langgraph.types import Command

from ..marks import mark_of
from ..outages import UNREACHABLE
from ..outcomes import shows_failure
from ..repeats import admit_call, note_result, request_digest
from ..reports import UNSENT_KEY, Report, call_part, json_text, result_part, tool_reports, unsent_part
from ..run import Run
from ..running import running
from ..steps import Step, call_title
from ..storage.gate import wait
from .changes import Changes
from .checkpoints import messages_in, runs_again
from .nodes import Place
from .parts import file_artifacts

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

    def __init__(self, run: Run) -> None:
        self.run = run
        self.changes = Changes(run)
        self.refused_retries: dict[int, Step] = {}  # the nodes that weren't retried, by the id of their exception

        self._unfinished: list[Future[Any]] = []  # running calls, and reports that aren't stored yet
        self._counts: Counter[str] = Counter()
        self._counts_lock = threading.Lock()

        self._calls: dict[str, Call] = {}
        self._results: dict[str, Report] = {}
        for kind, report in tool_reports(run.task):
            self._record(kind, {**_REPORT_DEFAULTS, **report})

        self._crashed: set[str] = set()  # open calls whose next run is a repetition
        self._raised: set[str] = set()  # open calls that have raised an exception
        self._errors: dict[tuple[str, str], Exception] = {}  # of unmarked calls, by the model's call and its request
        self._finished_earlier: dict[str, Report] = {}

    def recover_from_crash(self, finished_nodes: set[str]) -> None:
        """Fails the run unless all open calls may run again, including those that only run a sub-agent."""
        interrupted = [call for call in self._calls.values() if self._is_open(call["id"])]

        # With checkpointer=False, a sub-agent starts over.
        forgotten = [c for c in self._calls.values() if "|" in c["path"] and runs_again(c["path"], finished_nodes)]

        if unsafe := [call_title(call["name"]) for call in interrupted + forgotten if not call["safe_to_repeat"]]:
            self.run.fail_as_interrupted(unsafe)

        self._crashed = {call["id"] for call in interrupted}

    def begin_run(self) -> None:
        """Prepares for a run of the graph, which starts each unfinished node from its beginning."""
        self._counts.clear()
        self._finished_earlier = dict(self._results)

    async def end_run(self) -> None:
        """Waits for the calls that outlive their node, as in a ToolNode where a parallel call has asked a question."""
        await self.flush()
        self.run.check()

        # The graph has handled these exceptions.
        for call_id in filter(self._is_open, self._raised):
            self._report_result(self._calls[call_id], {"response": "The tool raised an exception.", "status": "error"})
        await self.flush()

    async def flush(self) -> None:
        while self._unfinished:
            future = self._unfinished.pop()
            if not future.done():
                await wait(future)
            future.result()

    def identify(self, tool: BaseTool, tool_call_id: str | None, place: Place) -> Call:
        """Returns the call that a node makes. The model's id isn't enough: it may be absent or repeated."""
        key = f"{place.path.rpartition(':')[2]}/{tool.name}/{tool_call_id or ''}"
        with self._counts_lock:
            self._counts[key] += 1
            call_id = f"{key}#{self._counts[key]}"

        return Call(id=call_id, name=tool.name, path=place.path, safe_to_repeat=mark_of(tool).repeatable)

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
            title = call_title(call["name"])
            self.run.fail(f"The graph would repeat {title}, which isn't marked as read-only or idempotent.")
        return None

    @contextmanager
    def running(self, call: Call, tool: BaseTool, place: Place, arguments: dict[str, Any]) -> Iterator[Step]:
        step = Step.call(call["id"], tool.name, mark_of(tool), has_stable_id=place.has_checkpointer)
        self.changes.admit(step, was_open=call["id"] in self._calls)
        self._raise_first_error(call, arguments)
        admit_call(self.run, step, tool.name, arguments)

        ended: Future[None] = Future()
        self._unfinished.append(ended)
        try:
            with running(self.run, step), noting_signal(step):
                yield step
        except ParentCommand as handover:
            self._report_result(call, _describe_output(handover.args[0]))
            raise
        except BaseException as error:
            if not step.has_asked:
                self._raised.add(call["id"])
            if step.has_failed and not step.mark.repeatable and isinstance(error, Exception):
                self._errors[_model_call(call), step.request] = error
            raise
        finally:
            ended.set_result(None)

    def report_start(self, call: Call, step: Step, arguments: object) -> Future[Any]:
        """Returns a future that is done once the report is stored. A call that continues after a question has one."""
        is_continued = self.is_continued(call)
        if call["id"] in self._crashed and not step.mark.repeatable:  # its mark was removed
            self.run.fail_as_interrupted([step.title])
        self._crashed.discard(call["id"])

        self._record("tool_call", dict(call))
        parts = [] if is_continued else [call_part({**call, "args": arguments}, read_only=step.mark.read_only)]
        return self._send(parts)

    def report_unsent(self, call: Call) -> Future[Any]:
        self._record(UNSENT_KEY, dict(call))
        return self._send([unsent_part(call["id"], call["name"], UNREACHABLE)])

    def report_output(self, call: Call, step: Step, output: object) -> Future[Any]:
        """Reports a call's files and its result, unless it is in doubt."""
        outcome = _describe_output(output)
        has_failed = outcome.get("status") == "error" or shows_failure(outcome["response"])
        note_result(self.run, step, shows_failure=has_failed)

        if isinstance(output, ToolMessage):
            for artifact in file_artifacts(call["id"], output):
                task = self.run.task
                update = TaskArtifactUpdateEvent(task_id=task.id, context_id=task.context_id, artifact=artifact)
                self._unfinished.append(self.run.publish(update))

        return self._report_result(call, outcome)

    def is_continued(self, call: Call) -> bool:
        """Returns True if the call has begun before a question."""
        return self._is_open(call["id"]) and call["id"] not in self._crashed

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
                self._report_result(self._calls[call_id], _describe_output(message))
                continue

            is_reported = call_id in self._calls or self._has_call_in(node_id, message.name)
            if not (is_reported or is_conversation):
                call = Call(id=call_id, name=message.name or "", path=node_id, safe_to_repeat=False)
                self._record("tool_call", dict(call))
                self._send([call_part(dict(call), read_only=False)])
                self._report_result(call, _describe_output(message))

    def _raise_first_error(self, call: Call, arguments: dict[str, Any]) -> None:
        """A middleware that retries gets the first exception again, so that it can hand that to the model in the end.

        A call without an id from a model is in the user's own loop, which might never end that way.
        """
        if not self._errors or _model_call(call).endswith("/"):
            return

        if error := self._errors.get((_model_call(call), request_digest(call["name"], arguments))):
            self.run.check()
            raise error

    def _has_call_in(self, node_id: str, name: str | None) -> bool:
        return any(node_id in call["path"] and call["name"] == name for call in list(self._calls.values()))

    def _is_open(self, call_id: str) -> bool:
        return call_id in self._calls and call_id not in self._results

    def _report_result(self, call: Call, outcome: Report) -> Future[Any]:
        report = {"id": call["id"], "name": call["name"], **outcome}
        self._record("tool_result", report)
        return self._send([result_part(report)])

    def _record(self, kind: str, report: Report) -> None:
        if kind == "tool_result":
            self._results[report["id"]] = report
        elif kind == UNSENT_KEY:
            self._calls.pop(report["id"], None)
        else:
            self._calls[report["id"]] = cast(Call, report)
            self._results.pop(report["id"], None)

    def _send(self, parts: list[Part]) -> Future[Any]:
        if not parts:
            nothing: Future[None] = Future()
            nothing.set_result(None)
            return nothing

        stored = self.run.report(parts)
        self._unfinished.append(stored)
        return stored


class CallRecord:
    """The report of an async call. One that has begun before a question isn't withdrawn, because it may have worked."""

    def __init__(self, log: CallLog, call: Call, step: Step, arguments: object) -> None:
        self._log = log
        self._call = call
        self._step = step
        self._arguments = arguments
        self._is_continued = log.is_continued(call)

    async def renew(self) -> None:
        await wait(self._log.report_start(self._call, self._step, self._arguments))

    async def withdraw(self) -> None:
        if not self._is_continued:
            await wait(self._log.report_unsent(self._call))


@contextmanager
def noting_signal(step: Step) -> Iterator[None]:
    """LangGraph asks, and hands over to another graph, with exceptions."""
    try:
        yield
    except BaseException as error:
        step.has_asked = isinstance(error, GraphInterrupt) or is_invalid_resume(error)
        step.has_signaled = isinstance(error, GraphBubbleUp)
        raise


def _model_call(call: Call) -> str:
    """Returns what the attempts of a retry have in common."""
    return call["id"].rpartition("#")[0]


def _is_result(message: BaseMessage) -> TypeGuard[ToolMessage]:
    """Leaves out two stand-ins for a result: LangChain 1.7's rejection, and close_unfinished_task's unnamed one."""
    is_decision = message.additional_kwargs.get("lc_source") == "hitl_interrupt_decision"
    return isinstance(message, ToolMessage) and bool(message.name) and not is_decision


def _describe_output(output: object) -> Report:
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


def _response(result: ToolMessage) -> Any:
    match result:
        case ToolMessage(artifact={"structured_content": dict(structured)}):
            # LangChain keeps an MCP tool's structured content beside the text that the model reads.
            return json.loads(json_text(structured))
        case ToolMessage(content=[*items]) if all(isinstance(item, str) for item in items):
            # LangChain takes a list of strings for the blocks of one text.
            return json_text(items)
    return str(result.text)
