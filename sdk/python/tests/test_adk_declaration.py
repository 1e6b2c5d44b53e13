# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Checks for which apps the ADK adapter declares that all work is reported."""

import unittest

from google.adk import Agent, Workflow
from google.adk.agents import BaseAgent
from google.adk.apps import App
from google.adk.code_executors import BuiltInCodeExecutor
from google.adk.plugins import LoggingPlugin
from google.adk.tools import FunctionTool, google_search
from google.adk.tools.agent_tool import AgentTool

from delegation_agent.adk.declaration import reports_all_work


def pay() -> str:
    """Pays."""
    return "paid"


def app_with(**options) -> App:
    return App(name="shop", root_agent=Agent(name="shop", **options))


class ReportedWorkTest(unittest.TestCase):
    def test_an_agent_with_function_tools_reports_all_work(self):
        self.assertTrue(reports_all_work(app_with(tools=[pay])))
        self.assertTrue(reports_all_work(app_with(tools=[FunctionTool(pay, require_confirmation=True)])))

    def test_sub_agents_with_function_tools_report_all_work(self):
        self.assertTrue(reports_all_work(app_with(sub_agents=[Agent(name="clerk", tools=[pay])])))
        self.assertTrue(reports_all_work(app_with(tools=[AgentTool(Agent(name="clerk", tools=[pay]))])))

    def test_any_other_code_can_work_without_a_report(self):
        apps = {
            "a workflow": App(name="shop", root_agent=Workflow(name="flow", edges=[("START", pay)])),
            "a plugin": App(name="shop", root_agent=Agent(name="shop"), plugins=[LoggingPlugin()]),
            "an agent callback": app_with(before_agent_callback=lambda callback_context: None),
            "a model callback": app_with(after_model_callback=lambda callback_context, llm_response: None),
            "an instruction provider": app_with(instruction=lambda context: pay()),
            "a code executor": app_with(code_executor=BuiltInCodeExecutor()),
            "a built-in tool": app_with(tools=[google_search]),
            "a sub-agent's built-in tool": app_with(sub_agents=[Agent(name="clerk", tools=[google_search])]),
            "a custom agent as a tool": app_with(tools=[AgentTool(BaseAgent(name="clerk"))]),
        }
        for name, app in apps.items():
            with self.subTest(name):
                self.assertFalse(reports_all_work(app))
