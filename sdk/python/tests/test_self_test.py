# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""An agent doesn't serve if the installed framework gets past the package's hooks."""

import pytest
from frameworks import Adk, LangGraph, Model
from google.adk.flows.llm_flows.tools import _caller
from google.adk.workflow import BaseNode
from langchain_core.tools import BaseTool
from langgraph.pregel import _runner

from delegation_agent.langgraph import nodes
from delegation_agent.server import self_test


@pytest.fixture(autouse=True)
def first_start(monkeypatch):
    monkeypatch.setattr(self_test, "_passed", set())


@pytest.mark.parametrize(
    ("framework", "owner", "name", "missed"),
    [
        (Adk, _caller, "execute_single_prepared_call", "a call of"),
        (Adk, BaseNode, "run", "the node"),
        (LangGraph, BaseTool, "arun", "a call of"),
        (LangGraph, BaseTool, "run", "a call of"),
        (LangGraph, _runner, "arun_with_retry", "the "),
        (LangGraph, _runner, "run_with_retry", "the "),
    ],
)
async def test_an_agent_doesnt_start_if_a_patch_has_no_effect(serve, monkeypatch, framework, owner, name, missed):
    monkeypatch.setattr(owner, name, getattr(owner, name).__wrapped__)

    with pytest.raises(self_test.HooksError, match=f"don't see {missed}"):
        await serve(framework.agent(Model()))


@pytest.mark.parametrize("variable", ["wrap_model_call_handler", "single_handler", "outer", "inner"])
async def test_a_graph_doesnt_start_if_langchain_has_renamed_a_variable(serve, monkeypatch, variable):
    monkeypatch.setattr(nodes, "_CHAIN_VARIABLES", [name for name in nodes._CHAIN_VARIABLES if variable not in name])

    with pytest.raises(self_test.HooksError):
        await serve(LangGraph.agent(Model()))
