# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs a graph for a task's message, until it asks a question or ends."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import cast

from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.tasks import TaskUpdater
from a2a.types import Part
from langchain_core.runnables import RunnableConfig
from langgraph.errors import GraphRecursionError, is_invalid_resume
from langgraph.graph.state import CompiledStateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, StateSnapshot

from resume import CallInDoubtError, is_resumed

from .calls import CallLog
from .checkpoints import finished_nodes, messages_in, open_calls, task_writes
from .ending import answer, close_unfinished_task
from .errors import TaskError
from .grounds import last_words
from .hooks import current_log
from .parts import human_message
from .questions import ARTIFACT_ID, ask, follows_question, resume_command

TAG = "a2a_task"


class GraphExecutor(AgentExecutor):
    """Serves a graph whose checkpoints are in a database."""

    def __init__(self, graph: CompiledStateGraph) -> None:
        if graph.interrupt_before_nodes or graph.interrupt_after_nodes:
            raise ValueError("A resumed task would pass a breakpoint unasked. Ask with interrupt() instead.")

        self.graph = graph

    async def execute(self, context: RequestContext, event_queue: EventQueue) -> None:
        updater = _updater(context, event_queue)
        try:
            await _Execution(self.graph, context, updater).handle_message()
        except TaskError as error:
            await updater.failed(updater.new_agent_message([Part(text=str(error))]))

    async def cancel(self, context: RequestContext, event_queue: EventQueue) -> None:
        await _updater(context, event_queue).cancel()


def _updater(context: RequestContext, event_queue: EventQueue) -> TaskUpdater:
    if context.task_id is None:
        raise ValueError("The request has no task id.")
    if context.context_id is None:
        raise ValueError("The request has no context id.")

    return TaskUpdater(event_queue, context.task_id, context.context_id)


class _Execution:
    """Handles one message: a task's first, a reply, or either of them again after a crash."""

    def __init__(self, graph: CompiledStateGraph, context: RequestContext, updater: TaskUpdater) -> None:
        if context.current_task is None:
            raise ValueError("The request has no task. Wrap GraphExecutor in Resumable.")
        if context.message is None:
            raise ValueError("The request has no message.")

        self.graph = graph
        self.context = context
        self.task = context.current_task
        self.message = context.message
        self.updater = updater
        self.log = CallLog(self.task, updater)

        # LangGraph copies the tag to each checkpoint. A mark in `messages` would be lost when they are summarized.
        self.config: RunnableConfig = {
            "configurable": {"thread_id": context.context_id},
            "metadata": {TAG: context.task_id},
        }

    async def handle_message(self) -> None:
        token = current_log.set(self.log)
        try:
            has_begun = await self._last_checkpoint(self.config["metadata"]) is not None
            state = await (self._continue() if has_begun else self._begin())
        finally:
            self.log.close()
            current_log.reset(token)

        if state.interrupts:
            interrupt = state.interrupts[0]
            words = last_words(await task_writes(self.graph, self.config), interrupt)
            await ask(self.updater, self.task, interrupt, words)
            return

        text = answer(state, await task_writes(self.graph, self.config))
        await self.updater.add_artifact([Part(text=text)], artifact_id=ARTIFACT_ID, name="result")
        await self.updater.complete()

    async def _begin(self) -> StateSnapshot:
        earlier = await self._last_checkpoint()
        ending = close_unfinished_task(earlier) if earlier else []

        return await self._run({"messages": [*ending, human_message(self.message)]})

    async def _continue(self) -> StateSnapshot:
        state = await self.graph.aget_state(self.config)
        metadata = state.metadata or {}
        if metadata.get(TAG) != self.context.task_id:
            raise TaskError("A later task has taken over the conversation. Create a new job.")

        # A sub-agent may have used the reply before the crash. Only a run without it shows which question is open.
        if is_resumed(self.context) or not follows_question(self.task):
            await self._recover_from_crash(state)
            state = await self._run(None)

        command = resume_command(self.task, self.message, state.interrupts)
        if command is None:
            return state

        try:
            return await self._run(command)
        except ValueError as error:
            if not is_invalid_resume(error):
                raise
            return await self._run(None)  # the reply doesn't fit the interrupt's schema, so the graph asks again

    async def _recover_from_crash(self, state: StateSnapshot) -> None:
        """Raises CallInDoubtError if continuing could repeat a call that isn't marked as safe to repeat."""
        writes = await task_writes(self.graph, self.config)
        for write in writes:
            if write.key == "messages":
                self.log.report_node_output(write.node_id, messages_in(write.value))
        await self.log.flush()

        self.log.recover_from_crash(finished_nodes(writes))

        # A plain node may carry out the model's calls without LangChain's tools, and so without reports.
        calls = open_calls(state.values.get("messages", []))
        unobserved = [task for task in state.tasks if self._is_plain(task.name) and not self.log.has_calls_in(task.id)]
        if calls and any(task.result is None for task in unobserved):
            raise CallInDoubtError(call["name"] for call in calls)

    def _is_plain(self, name: str) -> bool:
        node = self.graph.nodes.get(name)
        is_tool_node = node is not None and isinstance(node.bound, ToolNode)
        return not (is_tool_node or name.endswith(".after_model"))

    async def _run(self, graph_input: dict | Command | None) -> StateSnapshot:
        """Runs the graph until it stops. With None, it continues from its checkpoint, and repeats any open question."""
        self.log.begin_run()

        # By default, a tool can start before the model's decision to call it is stored.
        stream = self.graph.astream(graph_input, self.config, stream_mode="tasks", subgraphs=True, durability="sync")

        # LangGraph declares an iterator of dicts, but with subgraphs=True this is a generator of pairs.
        events = cast(AsyncGenerator[tuple[tuple[str, ...], dict]], stream)
        try:
            async with aclosing(events):
                async for _namespace, node in events:
                    self.log.report_node_output(node["id"], messages_in(node.get("result", {}).get("messages")))
        except GraphRecursionError as error:
            cause = "The graph stopped at its recursion limit. Look for a loop, or raise recursion_limit."
            raise TaskError(cause) from error

        await self.log.end_run()
        return await self.graph.aget_state(self.config)

    async def _last_checkpoint(self, metadata: dict | None = None) -> StateSnapshot | None:
        """Unlike aget_state, leaves out the writes of an unfinished step, which a new input discards."""
        found = [state async for state in self.graph.aget_state_history(self.config, filter=metadata, limit=1)]
        return found[0] if found else None
