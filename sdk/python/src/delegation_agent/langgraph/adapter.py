# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs a graph for a task's message, until it asks a question or ends."""

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, cast

from a2a.types import AgentCard, Part
from langchain_core.runnables import RunnableConfig
from langgraph.errors import GraphRecursionError, is_invalid_resume
from langgraph.types import Command, Interrupt, StateSnapshot

from ..errors import UNCHECKED_REJECTION, TaskError, describe_error
from ..repeats import refuse_retry
from ..replies import is_rejection
from ..run import Run
from ..server.adapter import Adapter
from ..server.card import default_card
from .calls import CallLog
from .checkpoints import Write, finished_nodes, has_checkpoint, interrupts_in, messages_in, runs_again
from .declaration import reports_all_work
from .ending import answer, close_unfinished_task
from .grounds import last_words
from .hooks import current_log
from .nodes import Graph
from .parts import ATTACHMENTS, human_message
from .questions import ask, calls_to_approve, follows_question, last_asked, open_question, resume_command, subject
from .storage import TAG, CheckpointStore
from .tokens import TokenCounter, current_counter

# This stops a model that loops after 50 calls, of which each takes up to three steps.
RECURSION_LIMIT = 150
_UNLIMITED = 9999  # what create_agent sets

logger = logging.getLogger(__name__)


@describe_error.register
def _describe_limit(_error: GraphRecursionError) -> str:
    return "The graph stopped at its recursion limit. Look for a loop, or raise recursion_limit."


class GraphAdapter(Adapter):
    def __init__(self, graph: Graph, checkpoints: CheckpointStore, description: str) -> None:
        self.reports_all_work = reports_all_work(graph)

        self._graph = graph.copy({"checkpointer": checkpoints})
        self._checkpoints = checkpoints
        self._description = description or "A LangGraph agent"

        if (graph.config or {}).get("recursion_limit", _UNLIMITED) == _UNLIMITED:
            self._graph = self._graph.with_config(recursion_limit=RECURSION_LIMIT)

    async def card(self) -> AgentCard:
        card = default_card(self._graph.get_name(), self._description)
        card.default_input_modes[:] = ["text/*", "application/json", *ATTACHMENTS]
        return card

    async def execute(self, run: Run) -> None:
        log = CallLog(run)
        current_log.set(log)
        current_counter.set(TokenCounter(run))

        await _Execution(self._graph, self._checkpoints, log).handle_message()

    async def forget(self, context_id: str) -> None:
        await self._checkpoints.adelete_thread(context_id)


class _Execution:
    """Handles one message: a task's first, a reply, or either of them again after a crash."""

    def __init__(self, graph: Graph, checkpoints: CheckpointStore, log: CallLog) -> None:
        self.graph = graph
        self.checkpoints = checkpoints
        self.log = log
        self.run = log.run

        # LangGraph copies the tag to each checkpoint. A mark in `messages` would be lost when they are summarized.
        self.config: RunnableConfig = {
            "configurable": {"thread_id": self.run.task.context_id},
            "metadata": {TAG: self.run.task.id},
        }

    async def handle_message(self) -> None:
        has_begun = (self.run.is_resumed or self.run.is_reply) and await has_checkpoint(self.checkpoints, self.config)
        state = await (self._continue() if has_begun else self._begin())
        writes = await self._writes()

        if state.interrupts:
            await ask(self.run, state.interrupts[0], last_words(writes, state.interrupts[0]))
            return

        await self.run.updater.add_artifact([Part(text=answer(state, writes))], artifact_id="result", name="result")
        await self.run.updater.complete()

    async def _begin(self) -> StateSnapshot:
        # Unlike aget_state, the history leaves out the writes of an unfinished step, which a new input discards.
        latest = [state async for state in self.graph.aget_state_history(self.config, limit=1)]
        ending = close_unfinished_task(latest[0]) if latest else []

        return await self._run({"messages": [*ending, human_message(self.run.message)]})

    async def _continue(self) -> StateSnapshot:
        state = await self.graph.aget_state(self.config)
        if (state.metadata or {}).get(TAG) != self.run.task.id:
            raise TaskError("A later task has taken over the conversation. Create a new job.")

        writes = await self._writes()
        await self._report_stored_results(writes)

        has_crashed = self.run.is_resumed or not follows_question(self.run.task)
        if has_crashed:
            self._recover_from_crash(writes)
        if self.run.follows_restart:
            self.log.changes.expect_nodes(writes)

        question = self._unanswered_question(writes)
        if question and self.run.follows_restart:
            state, is_same = await self._ask_again(question, writes)
            if not is_same:  # the user has to answer the new words
                return state
        elif has_crashed:
            # A sub-agent may have used the reply before the crash. Only a run without it shows which question is open.
            state = await self._run(None)

        command = resume_command(self.run.task, self.run.message, state.interrupts)
        if command is None:
            return state

        try:
            return await self._run(command)
        except ValueError as error:
            if not is_invalid_resume(error):
                raise
            return await self._run(None)  # the reply doesn't fit the interrupt's schema, so the graph asks again

    def _unanswered_question(self, writes: list[Write]) -> Interrupt | None:
        """Returns the interrupt of the task's latest question, unless a node has used the reply."""
        interrupt_id = last_asked(self.run.task)
        asking = {write.node_id: item for write in writes for item in interrupts_in(write) if item.id == interrupt_id}
        return next(iter(asking.values()), None) if finished_nodes(writes).isdisjoint(asking) else None

    async def _ask_again(self, question: Interrupt, writes: list[Write]) -> tuple[StateSnapshot, bool]:
        """Has the graph show that its code still asks the question, and returns whether the words are the same.

        Only what was open at the question runs meanwhile. That holds back each call that waits for an approval, but not
        the rest of a node that no longer asks.
        """
        changes = self.log.changes
        is_approval = bool(calls_to_approve(question))
        if not is_approval and is_rejection(self.run.message):
            self.run.forbids_work = UNCHECKED_REJECTION

        changes.askers = {write.node_id for write in writes if interrupts_in(write)}
        state = await self._run(None)
        changes.askers = None
        self.run.forbids_work = ""

        asked = open_question(self.run.task, state.interrupts)
        is_same = asked is not None and subject(asked) == subject(question)
        if asked is None or (is_approval and not is_same):
            changes.refuse_reply()
        return state, is_same

    async def _report_stored_results(self, writes: list[Write]) -> None:
        """A crash may have lost their reports, and the adapters of formats 1 and 2 sent them only at a task's end."""
        for write in writes:
            if write.key == "messages":
                self.log.report_node_output(write.node_id, messages_in(write.value))
        await self.log.flush()

    def _recover_from_crash(self, writes: list[Write]) -> None:
        """Fails the run if continuing could repeat a call or a node that has no mark."""
        finished = finished_nodes(writes)
        self.log.recover_from_crash(finished)

        nodes = [step for path, step in self.run.earlier_steps.items() if runs_again(path, finished)]
        if unsafe := [step.title for step in nodes if not step.repeatable]:
            self.run.fail_as_interrupted(unsafe)

    async def _run(self, graph_input: dict[str, Any] | Command[Any] | None) -> StateSnapshot:
        """Runs the graph until it stops. With None, it continues from its checkpoint, and repeats any open question."""
        self.log.begin_run()

        # By default, a tool can start before the model's decision to call it is stored.
        stream = self.graph.astream(graph_input, self.config, stream_mode="tasks", subgraphs=True, durability="sync")

        # LangGraph declares an iterator of dicts, but with subgraphs=True this is a generator of pairs.
        events = cast(AsyncGenerator[tuple[tuple[str, ...], dict[str, Any]]], stream)
        try:
            async with aclosing(events):
                async for _namespace, node in events:
                    self.run.check()
                    self.log.report_node_output(node["id"], messages_in(node.get("result", {}).get("messages")))
        except Exception as error:
            if step := self.log.refused_retries.get(id(error)):
                logger.exception("Task %s failed", self.run.task.id)
                refuse_retry(self.run, step)
            raise

        await self.log.end_run()
        return await self.graph.aget_state(self.config)

    async def _writes(self) -> list[Write]:
        return await self.checkpoints.task_writes(self.run.task)
