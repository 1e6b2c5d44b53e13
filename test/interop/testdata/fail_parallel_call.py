# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph program in AGENT with a refund that raises an exception once a shipment's result is stored."""

import asyncio
import os
import runpy

from langchain import agents
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver

create_agent = agents.create_agent
put_writes = AsyncSqliteSaver.aput_writes
shipment_stored = asyncio.Event()


async def put_and_announce(saver, config, writes, *args, **kwargs):
    await put_writes(saver, config, writes, *args, **kwargs)
    if "shipped" in str(writes):
        shipment_stored.set()


async def refund(order: str):
    """Refunds an order."""
    await shipment_stored.wait()
    raise ConnectionError("the bank is down")


def create_failing_agent(model, *, tools, **options):
    ship, _refund = tools
    return create_agent(model, tools=[ship, refund], **options)


AsyncSqliteSaver.aput_writes = put_and_announce
agents.create_agent = create_failing_agent
runpy.run_path(os.environ["AGENT"], run_name="__main__")
