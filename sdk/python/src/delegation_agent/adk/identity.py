# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Decides which parts of a run are steps, and gives each an id that is the same after a restart."""

from dataclasses import replace
from typing import Any

from google.adk import Event, Workflow
from google.adk.agents import BaseAgent, InvocationContext
from google.adk.agents.context import Context
from google.adk.tools import BaseTool
from google.adk.workflow import BaseNode, JoinNode
from google.adk.workflow._parallel_worker import _ParallelWorker
from google.adk.workflow._tool_node import _ToolNode
from google.genai.types import FunctionCall

from ..marks import IDEMPOTENT, UNMARKED, Mark, mark_of
from ..steps import Step, call_title
from .attempt import Attempt, outer_step_id
from .declaration import AGENT_TYPES, only_directs_work
from .session import call_step_id

_CONTAINER_TYPES = (BaseNode, Workflow, JoinNode, _ParallelWorker)


def call_step(attempt: Attempt, invocation: InvocationContext, call: FunctionCall, tool: BaseTool) -> Step:
    only_directs = only_directs_work(tool)
    mark = IDEMPOTENT if only_directs else mark_of(tool)

    step_id = call_step_id(invocation.session.events, call)
    step = _step(attempt, invocation.session.id, step_id, call_title(tool.name), mark, is_call=True)
    return replace(step, only_directs=only_directs)


def node_step(attempt: Attempt, node: BaseNode, context: Context) -> Step | None:
    """Returns None for a node that only runs others, and for an agent, which agent_step covers."""
    has_own_run = isinstance(node, BaseAgent) and not type(node)._run_impl.__module__.startswith("google.adk.")
    if type(node) in _CONTAINER_TYPES or (isinstance(node, BaseAgent) and not has_own_run):
        return None

    step_id = f"{context.invocation_id}/{context.node_path}"
    if isinstance(node, _ToolNode):
        return _step(attempt, context.session.id, step_id, call_title(node.tool.name), mark_of(node.tool), is_call=True)

    step = _step(attempt, context.session.id, step_id, f"the node {node.name}", mark_of(node))
    return replace(step, has_retries=node.retry_config is not None)


def scope_of_node(attempt: Attempt, node: BaseNode, context: Context) -> Step | None:
    """Returns what stands for a node that is no step, if a retry or a model could start it again after a failure."""
    step_id = f"{context.invocation_id}/{context.node_path}"

    # Such an agent runs after the call that has started it.
    if getattr(node, "mode", None) == "task":
        step = _step(attempt, context.session.id, step_id, call_title(node.name), IDEMPOTENT, is_call=True)
        return replace(step, only_directs=True)

    step = _step(attempt, context.session.id, step_id, f"the node {node.name}", IDEMPOTENT)
    return replace(step, has_retries=True) if node.retry_config else None


def agent_step(attempt: Attempt, agent: BaseAgent, parent: InvocationContext) -> Step | None:
    """Returns None for one of ADK's own agents, unless it would run other code again when it resumes."""
    step_id = f"{parent.invocation_id}/{parent.branch}/{agent.name}"

    # ADK 2.17 calls a before_agent_callback again whenever its agent resumes.
    for callback in agent.canonical_before_agent_callbacks:
        if not mark_of(callback).repeatable:
            title = f"the agent {agent.name} with the callback {getattr(callback, '__name__', 'before_agent')}"
            return _step(attempt, parent.session.id, step_id, title, UNMARKED)

    is_own = type(agent) in AGENT_TYPES and not getattr(agent, "code_executor", None)
    if is_own or mark_of(agent).repeatable:
        return None
    return _step(attempt, parent.session.id, step_id, f"the agent {agent.name}", UNMARKED)


def callback_step(attempt: Attempt, kind: str, title: str, arguments: dict[str, Any]) -> Step:
    context = next(value for name, value in arguments.items() if name.endswith("_context"))
    agent = getattr(context, "agent_name", None)

    step_id = f"{kind}/{title}/{agent}/{_place_of_callback(kind, context, arguments.get('event'))}"
    return replace(_step(attempt, context.session.id, step_id, title, UNMARKED), is_tool_callback="tool" in kind)


def _place_of_callback(kind: str, context: Any, event: Event | None) -> str:
    """Returns the callback's event or call, or else the last thing that its agent has said."""
    if event:
        return event.id
    if call_id := getattr(context, "function_call_id", None):
        return str(call_id)
    if kind.startswith("before_agent"):  # ADK calls it again when the agent resumes
        return ""

    agent = getattr(context, "agent_name", None)
    return next((said.id for said in reversed(context.session.events) if said.author == agent and said.content), "")


def _step(attempt: Attempt, session_id: str, step_id: str, title: str, mark: Mark, *, is_call: bool = False) -> Step:
    if attempt.is_nested(session_id):
        return Step(f"{outer_step_id.get()}/{step_id}", title, mark, is_call, has_stable_id=False)
    return Step(step_id, title, mark, is_call)
