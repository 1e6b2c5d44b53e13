# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""What becomes of parallel answers and of files."""

import base64
from functools import partial

import pytest
from frameworks import Adk, LangGraph, Model
from google.adk import Agent
from google.adk.agents import ParallelAgent, SequentialAgent
from langchain.agents import create_agent
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph

from delegation_agent import adk, langgraph

TOPICS = ["costs", "risks", "sales"]


def adk_agents(*names):
    return [Agent(name=name, model=Adk.chat(Model(name))) for name in names]


def parallel_agents():
    return partial(adk.create_app, ParallelAgent(name="team", sub_agents=adk_agents(*TOPICS)))


def branches():
    graph = StateGraph(MessagesState)
    for topic in TOPICS:
        graph.add_node(topic, create_agent(LangGraph.chat(Model(topic))))
    return graph.add_edge(START, "costs").add_edge(START, "risks")


def graph_branches():
    return partial(langgraph.create_app, branches().add_edge(START, "sales").compile())


def graph_branches_of_different_lengths():
    graph = branches().add_node("prepare", lambda _state: None).add_edge(START, "prepare")
    graph.add_node("late", lambda _state: {"messages": [("ai", "sales")]}).add_edge("prepare", "late")
    return partial(langgraph.create_app, graph.compile())


def merged_agents():
    team = ParallelAgent(name="team", sub_agents=adk_agents(*TOPICS))
    return partial(adk.create_app, SequentialAgent(name="steps", sub_agents=[team, *adk_agents("summary")]))


def merged_branches():
    graph = branches().add_node("merge", lambda _state: {"messages": [("ai", "summary")]})
    return partial(langgraph.create_app, graph.add_edge(["costs", "risks"], "merge").compile())


@pytest.mark.parametrize("build", [parallel_agents, graph_branches, graph_branches_of_different_lengths])
async def test_parallel_branches_keep_all_their_answers(serve, build):
    host = await serve(build())

    await host.send()

    assert sorted(host.text.split("\n\n")) == TOPICS


@pytest.mark.parametrize("build", [merged_agents, merged_branches])
async def test_a_step_that_merges_branches_has_the_only_answer(serve, build):
    host = await serve(build())

    await host.send()

    assert host.text == "summary"


async def test_a_graphs_tool_returns_a_file_that_the_model_doesnt_get(serve):
    content = base64.b64encode(b"%PDF\x00\xff").decode()

    @tool(response_format="content_and_artifact")
    def print_label():
        """Prints a label."""
        return "Printed.", {"type": "file", "base64": content, "mime_type": "application/pdf", "filename": "label.pdf"}

    def pay():
        """Pays."""

    model = Model(("print_label", {}), ("pay", {}))
    host = await serve(LangGraph.agent(model, [print_label], gated=[pay]))
    await host.send()

    await host.decide(True)

    label, result = host.task.artifacts
    assert (label.name, label.parts[0].raw, result.name) == ("label.pdf", b"%PDF\x00\xff", "result")
    assert content not in model.last_input


async def test_an_approver_sees_a_large_number_unrounded(serve):
    def pay(account: int):
        """Pays."""

    host = await serve(LangGraph.agent(Model(("pay", {"account": 2**53 + 1})), gated=[pay]))

    await host.send()

    assert host.form["value"]["action_requests"] == [{"name": "pay", "args": {"account": "9007199254740993"}}]
