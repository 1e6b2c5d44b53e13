# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph program in AGENT with a graph that drops the user's request once the model has read it."""

import os
import runpy

from langchain import agents
from langchain.agents.middleware import before_model
from langchain_core.messages import RemoveMessage

create_agent = agents.create_agent


@before_model
def drop_request(state, _runtime):
    return {"messages": [RemoveMessage(m.id) for m in state["messages"][:-1] if m.type == "human"]}


def create_trimming_agent(model, *, middleware, **options):
    return create_agent(model, middleware=[*middleware, drop_request], **options)


agents.create_agent = create_trimming_agent
runpy.run_path(os.environ["AGENT"], run_name="__main__")
