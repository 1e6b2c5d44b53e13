# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps a task from continuing in an app that a rollout has changed under it."""

from collections.abc import Iterator, Sequence
from typing import Any

from google.adk import Event, Workflow
from google.adk.agents import BaseAgent, LlmAgent

from ..errors import NO_LONGER_ASKED, UNCHECKED_REJECTION, missing_step
from ..replies import is_rejection
from ..run import Run
from .session import INPUT, gated_name


def require_reached_steps(run: Run, root: Any, invocation: Sequence[Event]) -> None:
    """Fails the run if a node or an agent is gone. ADK would start over, or run a renamed one again."""
    called = _called_names(invocation)

    # A node that a restart has interrupted has no event.
    prefix = f"{invocation[0].invocation_id}/"
    interrupted = {step_id.removeprefix(prefix) for step_id in run.earlier_steps if step_id.startswith(prefix)}
    for path in interrupted:
        if "@" in path.partition("/")[0]:
            _find_node(run, root, path, called)

    for event in invocation:
        node = _find_node(run, root, event.node_info.path, called)
        if not (isinstance(node, BaseAgent) and all(map(_is_adks_own, _tree(node.root_agent)))):
            continue

        # The agents below a sequential, parallel or loop agent aren't in the path.
        for name in (event.author, (event.actions.agent_state or {}).get("current_sub_agent")):
            if name and name not in ("user", root.name) and not _has_agent(root, node, name):
                run.fail(missing_step(f"the agent {name}"))


def require_question(run: Run, root: Any, question: Event, invocation: Sequence[Event]) -> None:
    """Fails the run before a workflow gets a reply that its code may no longer ask for. CallWatcher checks a tool's."""
    called = _called_names(invocation)
    node = _find_node(run, root, question.node_info.path, called)
    if isinstance(node, BaseAgent) and _is_adks_own(node):
        return

    for call in question.get_function_calls():
        name = gated_name(call)
        if name and not getattr(node, "require_confirmation", True):
            run.fail(f"{NO_LONGER_ASKED} The node {name} hasn't run.")

        # Only a run of the node's own code would show whether it still asks.
        is_checked = name and node is not None
        if call.name == INPUT and not is_checked and is_rejection(run.message):
            run.fail(UNCHECKED_REJECTION)


def _called_names(invocation: Sequence[Event]) -> set[str | None]:
    """Returns the names of the tools and agents that a model has started."""
    calls = {call.name for event in invocation for call in event.get_function_calls()}
    return calls | {event.actions.transfer_to_agent for event in invocation}


def _find_node(run: Run, root: Any, path: str, called: set[str | None]) -> Any:
    """Follows a path such as "shop@1/clerk@1". Returns None for what the user's own code has started."""
    node = root
    for name in (segment.partition("@")[0] for segment in path.split("/")[1:]):
        if isinstance(node, Workflow) and node.graph:
            node = next((child for child in node.graph.nodes if child.name == name), None)
        elif isinstance(node, LlmAgent) and name in called:
            tools = (tool for tool in node.tools if getattr(tool, "name", getattr(tool, "__name__", name)) == name)
            node = node.root_agent.find_agent(name) or next(tools, None)
        else:
            return None

        if node is None:
            run.fail(missing_step(f"the node {name}"))
    return node


def _has_agent(root: Any, node: BaseAgent, name: str) -> bool:
    """In a workflow, an event's author can also be the workflow around its agent."""
    return bool(node.root_agent.find_agent(name)) or name in _workflow_names(root)


def _workflow_names(node: Any) -> Iterator[str]:
    if isinstance(node, Workflow) and node.graph:
        yield node.name
        for child in node.graph.nodes:
            yield from _workflow_names(child)


def _tree(agent: BaseAgent) -> Iterator[BaseAgent]:
    yield agent
    for child in agent.sub_agents:
        yield from _tree(child)


def _is_adks_own(agent: BaseAgent) -> bool:
    """A custom agent can emit events under any name, and ask in any way."""
    return type(agent).__module__.startswith("google.adk.")
