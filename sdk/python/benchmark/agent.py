# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""One agent with an unmarked tool, in four variants. Each imports only what it needs.

Usage: agent.py adk|langgraph plain|package

A plain variant runs its framework with that framework's own SQLite store, behind a single route without A2A.
"""

import asyncio
import os
import sys
import uuid
from collections.abc import Awaitable, Callable
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

DATA = os.environ["DATA"]
MAX_CALLS = 1000


async def read_log(pod: str, size: int) -> dict[str, str]:
    """Reads the log of a pod."""
    line = f"10:00:00 {pod} GET /cart 200 in 12 ms\n"
    return {"pod": pod, "log": (line * size)[:size]}


async def serve_plain(answer: Callable[[str], Awaitable[str]]) -> None:
    async def respond(request: Request) -> Response:
        return PlainTextResponse(await answer((await request.json())["params"]["message"]["parts"][0]["text"]))

    app = Starlette(routes=[Route("/a2a", respond, methods=["POST"])])
    await uvicorn.Server(uvicorn.Config(app, port=int(os.environ["PORT"]), access_log=False)).serve()


def adk_agent() -> Any:
    from google.adk import Agent
    from google.adk.integrations.openai import OpenAILlm

    return Agent(name="ops", model=OpenAILlm(model="m"), tools=[read_log])


def adk_plain() -> None:
    from google.adk import Runner
    from google.adk.agents import RunConfig
    from google.adk.sessions import DatabaseSessionService
    from google.genai.types import UserContent

    sessions = DatabaseSessionService(f"sqlite+aiosqlite:///{DATA}/sessions.db")
    runner = Runner(app_name="ops", agent=adk_agent(), session_service=sessions, auto_create_session=True)

    async def answer(text: str) -> str:
        config = RunConfig(max_llm_calls=MAX_CALLS)
        run = runner.run_async(
            user_id="u", session_id=str(uuid.uuid4()), new_message=UserContent(text), run_config=config
        )
        return str([event.content async for event in run][-1])

    asyncio.run(serve_plain(answer))


def adk_package() -> None:
    from delegation_agent.adk import serve

    serve(adk_agent(), max_llm_calls=MAX_CALLS)


def graph(**options: Any) -> Any:
    from langchain.agents import create_agent
    from langchain_openai import ChatOpenAI

    return create_agent(ChatOpenAI(model="m"), [read_log], **options).with_config(recursion_limit=3 * MAX_CALLS)


def langgraph_plain() -> None:
    from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver

    async def main() -> None:
        async with AsyncSqliteSaver.from_conn_string(f"{DATA}/checkpoints.db") as checkpointer:
            agent = graph(checkpointer=checkpointer)

            async def answer(text: str) -> str:
                state = await agent.ainvoke({"messages": text}, {"configurable": {"thread_id": str(uuid.uuid4())}})
                return str(state["messages"][-1].text)

            await serve_plain(answer)

    asyncio.run(main())


def langgraph_package() -> None:
    from delegation_agent.langgraph import serve

    serve(graph())


if __name__ == "__main__":
    globals()["_".join(sys.argv[1:])]()
