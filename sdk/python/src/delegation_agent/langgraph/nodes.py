# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Finds the user's code in a node. LangChain 1.7 keeps middleware only in the closures of its own functions."""

import inspect
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from types import CellType
from typing import Any

from langchain.agents.middleware import AgentMiddleware
from langchain_core.language_models import BaseLanguageModel
from langchain_core.output_parsers import BaseOutputParser
from langchain_core.prompts import BasePromptTemplate
from langchain_core.runnables import RunnableBinding, RunnableConfig, RunnableLambda
from langchain_core.tools import BaseTool
from langgraph._internal._constants import CONFIG_KEY_CHECKPOINT_NS, CONFIG_KEY_CHECKPOINTER
from langgraph._internal._runnable import RunnableCallable, RunnableSeq
from langgraph.graph.state import CompiledStateGraph
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel
from langgraph.pregel._write import ChannelWrite
from langgraph.types import PregelExecutableTask

from ..marks import IDEMPOTENT, READ_ONLY, UNMARKED, Mark, mark_of
from ..steps import Step

type Graph = CompiledStateGraph[Any, Any, Any, Any]

# The steps of these are seen one by one, or have no side effect.
_HARMLESS_TYPES = (Pregel, BaseTool, BaseLanguageModel, BasePromptTemplate, BaseOutputParser)
_LIBRARIES = ("langchain.", "langchain_core.", "langgraph.")

# The closures of create_agent keep the chain of middleware in these variables.
_CHAIN_VARIABLES = ("awrap_model_call_handler", "wrap_model_call_handler", "single_handler", "outer", "inner")


@dataclass(frozen=True)
class Place:
    """Where in a graph a node runs."""

    path: str  # has the names and ids of the nodes, from the graph's down to the sub-agent's
    has_checkpointer: bool  # otherwise the ids differ after a restart

    @classmethod
    def of(cls, config: RunnableConfig) -> Place:
        values = config.get("configurable", {})
        return cls(
            values.get(CONFIG_KEY_CHECKPOINT_NS, ""),
            bool(values.get(CONFIG_KEY_CHECKPOINTER)),
        )


def node_step(node: PregelExecutableTask) -> Step | None:
    """Returns None for a node without code of the user's own, such as a model's call or a ToolNode."""
    code = [part for action in _actions(node) for part in _marked_or_own_code(action)]
    if not code:
        return None

    unmarked = [part for part in code if not _mark(part).repeatable]
    is_middleware = unmarked and isinstance(unmarked[0], AgentMiddleware)
    title = f"the middleware {unmarked[0].name}" if is_middleware else f"the node {node.name}"

    marked = READ_ONLY if all(_mark(part).read_only for part in code) else IDEMPOTENT
    place = Place.of(node.config)
    return Step(place.path, title, UNMARKED if unmarked else marked, has_stable_id=place.has_checkpointer)


def unmarked_code(action: object) -> list[Any]:
    return [part for part in _marked_or_own_code(action) if not _mark(part).repeatable]


def chains_in(node: PregelExecutableTask) -> Iterator[object]:
    """Yields the functions of a node in whose closures there may be a chain of middleware."""
    for action in _actions(node):
        names = ("_wrap_tool_call", "_awrap_tool_call") if isinstance(action, ToolNode) else ("func", "afunc")
        yield from (getattr(action, name, None) for name in names)


def chain_cells(function: object) -> dict[str, CellType]:
    """Returns the variables in which a function of LangChain's keeps middleware, by their names."""
    if not (inspect.isfunction(function) and _is_from_library(function)):
        return {}

    variables = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    return {name: variables[name] for name in _CHAIN_VARIABLES if name in variables}


def user_code(action: object) -> list[Any]:
    """Returns the functions, runnables and middleware in a node that aren't LangChain's or LangGraph's own."""
    match action:
        case None:
            return []
        case ToolNode() if _is_from_library(type(action)):
            return user_code(action._awrap_tool_call or action._wrap_tool_call)
        case _ if isinstance(action, _HARMLESS_TYPES):
            return []
        case RunnableCallable() | RunnableLambda() if _is_from_library(type(action)):
            return user_code(getattr(action, "func", None)) + user_code(getattr(action, "afunc", None))
        case RunnableBinding():
            return user_code(action.bound)
        case AgentMiddleware():
            is_from_decorator = type(action).__module__ == "langchain.agents.middleware.types"
            return [] if _is_from_library(type(action)) and not is_from_decorator else [action]
    return _user_code_in_function(action)


def _actions(node: PregelExecutableTask) -> list[Any]:
    """A node is followed by the writers of its output. If it is a chain of runnables, LangGraph flattens that."""
    chain = node.proc.steps if isinstance(node.proc, RunnableSeq) else [node.proc]
    return list(takewhile(lambda action: not ChannelWrite.is_writer(action), chain))


def _marked_or_own_code(action: object) -> list[Any]:
    """A mark on a runnable covers the code in it."""
    code = user_code(action)
    return [action] if code and _mark(action).repeatable else code


def _user_code_in_function(wrapper: Any) -> list[Any]:
    function = inspect.unwrap(wrapper, stop=lambda outer: inspect.ismethod(outer) or mark_of(outer).repeatable)

    if inspect.ismethod(function) and isinstance(function.__self__, AgentMiddleware):
        return [] if mark_of(function).repeatable else user_code(function.__self__)
    if isinstance(function, partial) or not (inspect.isfunction(function) and _is_from_library(function)):
        return [function]

    return [part for cell in chain_cells(function).values() for part in user_code(cell.cell_contents)]


def _mark(code: Any) -> Mark:
    if mark_of(code).repeatable or not isinstance(code, AgentMiddleware):
        return mark_of(code)

    # A mark below a decorator such as @before_model is on the function that the middleware's methods call.
    methods = filter(inspect.isfunction, vars(type(code)).values())
    marks = (mark_of(inspect.getclosurevars(method).nonlocals.get("func")) for method in methods)
    return next((mark for mark in marks if mark.repeatable), UNMARKED)


def _is_from_library(value: Any) -> bool:
    return (value.__module__ or "").startswith(_LIBRARIES)
