# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Knows which parts of an app are ADK's own, and so whether the card may declare that all work is reported."""

import inspect
from typing import Any

from google.adk.agents import LlmAgent, LoopAgent, ParallelAgent, SequentialAgent
from google.adk.apps import App
from google.adk.tools import BaseTool, FunctionTool, LongRunningFunctionTool
from google.adk.tools.agent_tool import AgentTool

from .mcp_tools import is_plain_mcp_toolset

AGENT_TYPES = (LlmAgent, SequentialAgent, ParallelAgent, LoopAgent)  # these have no code of their own

_DIRECTIONS = ("transfer_to_agent", "exit_loop", "set_model_response", "finish_task")  # these have no side effect
_REPORTED_TOOL_TYPES = (FunctionTool, LongRunningFunctionTool)


def only_directs_work(tool: BaseTool) -> bool:
    """Returns True for a tool that does nothing by itself. The steps of an AgentTool's agent count one by one."""
    if isinstance(tool, AgentTool):
        return True

    # Your own tool may have the name of one of ADK's.
    return tool.name in _DIRECTIONS and getattr(tool, "func", tool).__module__.startswith("google.adk.")


def reports_all_work(app: App) -> bool:
    """Returns True only if the app is certain to do all of its work in tool calls, which the adapter reports first.

    That holds for ADK's own agents whose tools are functions, MCP toolsets or such agents. A workflow's functions,
    custom and remote agents, plugins, callbacks, other toolsets, code executors and the model's built-in tools can all
    work without a report.
    """
    return not app.plugins and _works_only_in_tools(app.root_agent)


def _works_only_in_tools(agent: Any) -> bool:
    if type(agent) not in AGENT_TYPES:
        return False

    has_callback = any(value for name, value in agent if name.endswith("_callback"))
    if has_callback or not all(map(_works_only_in_tools, agent.sub_agents)):
        return False
    if type(agent) is not LlmAgent:
        return True

    instruction_providers = filter(callable, [agent.instruction, agent.global_instruction])
    built_in_tools = agent.generate_content_config and agent.generate_content_config.tools
    if any([agent.code_executor, built_in_tools, *instruction_providers]):
        return False

    return all(map(_is_reported, agent.tools))


def _is_reported(tool: Any) -> bool:
    if isinstance(tool, AgentTool):
        return _works_only_in_tools(tool.agent)
    return inspect.isroutine(tool) or type(tool) in _REPORTED_TOOL_TYPES or is_plain_mcp_toolset(tool)
