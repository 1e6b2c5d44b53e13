# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Finds the user's code in a node. LangChain 1.7 keeps middleware only in the closures of its own functions."""

import inspect
from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from typing import Any

from langchain.agents.middleware import AgentMiddleware
from langchain_core.language_models import BaseLanguageModel
from langchain_core.output_parsers import BaseOutputParser
from langchain_core.prompts import BasePromptTemplate
from langchain_core.runnables import RunnableBinding, RunnableConfig, RunnableLambda
from langchain_core.tools import BaseTool
from langgraph._internal._constants import CONFIG_KEY_CHECKPOINT_MAP, CONFIG_KEY_CHECKPOINT_NS, CONFIG_KEY_CHECKPOINTER
from langgraph._internal._runnable import RunnableCallable, RunnableSeq
from langgraph.graph.state import CompiledStateGraph
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel
from langgraph.pregel._write import ChannelWrite
from langgraph.types import PregelExecutableTask

from ..marks import IDEMPOTENT, UNMARKED, mark_of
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
    checkpoint_id: str
    has_checkpointer: bool  # otherwise the ids differ after a restart

    @classmethod
    def of(cls, config: RunnableConfig) -> Place:
        values = config.get("configurable", {})
        return cls(
            values.get(CONFIG_KEY_CHECKPOINT_NS, ""),
            max(values.get(CONFIG_KEY_CHECKPOINT_MAP, {}).values(), default=""),
            bool(values.get(CONFIG_KEY_CHECKPOINTER)),
        )


def node_step(node: PregelExecutableTask) -> Step | None:
    """Returns None for a node without code of the user's own, such as a model's call or a ToolNode."""
    # A node is followed by the writers of its output. If it is a chain of runnables, LangGraph flattens that.
    chain = node.proc.steps if isinstance(node.proc, RunnableSeq) else [node.proc]
    actions = list(takewhile(lambda action: not ChannelWrite.is_writer(action), chain))
    if not any(map(user_code, actions)):
        return None

    code = [part for action in actions if not _is_marked(action) for part in user_code(action)]
    unmarked = [part for part in code if not _is_marked(part)]
    is_middleware = unmarked and isinstance(unmarked[0], AgentMiddleware)
    title = f"the middleware {unmarked[0].name}" if is_middleware else f"the node {node.name}"

    place = Place.of(node.config)
    return Step(place.path, title, UNMARKED if unmarked else IDEMPOTENT, has_stable_id=place.has_checkpointer)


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


def _user_code_in_function(wrapper: Any) -> list[Any]:
    function = inspect.unwrap(wrapper, stop=lambda outer: inspect.ismethod(outer) or mark_of(outer).repeatable)

    if inspect.ismethod(function) and isinstance(function.__self__, AgentMiddleware):
        return [] if mark_of(function).repeatable else user_code(function.__self__)
    if isinstance(function, partial) or not (inspect.isfunction(function) and _is_from_library(function)):
        return [function]

    variables = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    return [part for name in _CHAIN_VARIABLES if name in variables for part in user_code(variables[name].cell_contents)]


def _is_marked(code: Any) -> bool:
    if mark_of(code).repeatable:
        return True
    if not isinstance(code, AgentMiddleware):
        return False

    # A mark below a decorator such as @before_model is on the function that the middleware's methods call.
    methods = filter(inspect.isfunction, vars(type(code)).values())
    return any(mark_of(inspect.getclosurevars(method).nonlocals.get("func")).repeatable for method in methods)


def _is_from_library(value: Any) -> bool:
    return (value.__module__ or "").startswith(_LIBRARIES)
