# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Decides whether the agent's card may declare that all work is reported."""

import inspect

from langchain_core.language_models import BaseChatModel
from langgraph.prebuilt import ToolNode

from .nodes import Graph, user_code


def reports_all_work(graph: Graph) -> bool:
    """Returns True only if the graph is certain to do all of its work in tool calls, which the adapter reports first.

    That holds for a graph from create_agent, whatever its tools and their sub-agents do. Plain nodes, callbacks, the
    model's built-in tools, and custom middleware can all work without a report.
    """
    config = graph.config or {}
    if config.get("metadata", {}).get("ls_integration") != "langchain_create_agent" or config.get("callbacks"):
        return False
    if not graph.nodes.keys() <= {"__start__", "model", "tools", "HumanInTheLoopMiddleware.after_model"}:
        return False

    tools_node = graph.nodes.get("tools")
    if tools_node and (not isinstance(tools_node.bound, ToolNode) or user_code(tools_node.bound)):
        return False

    run_model = getattr(graph.nodes["model"].bound, "afunc", None)
    if run_model is None:
        return False

    # LangChain 1.7 keeps these arguments of create_agent only in the closure of the model's node.
    match inspect.getclosurevars(run_model).nonlocals:
        case {"model": BaseChatModel() as model, "default_tools": tools, "awrap_model_call_handler": None}:
            settings = {**getattr(model, "model_kwargs", {}), **(getattr(model, "extra_body", None) or {})}
            has_built_in_tools = "tools" in settings or any(isinstance(tool, dict) for tool in tools)
            can_work_unreported = has_built_in_tools or model.callbacks or getattr(model, "mcp_servers", None)
            return not can_work_unreported
    return False
