# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Keeps ADK's sessions in SQLite."""

import sqlite3
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from google.adk import Event
from google.adk.agents import InvocationContext, LlmAgent
from google.adk.flows.llm_flows.functions import generate_request_confirmation_event
from google.adk.sessions import DatabaseSessionService, Session
from google.genai.types import Content
from sqlalchemy import URL, text
from sqlalchemy.exc import OperationalError

from ..storage.database import Database
from .session import held_call_id, move_open_call_to_end, open_questions

_OWNERS = text("SELECT app_name, user_id FROM sessions WHERE id = :id")
_DELETE_USER_STATE = text("DELETE FROM user_states WHERE app_name = :app AND user_id = :user")
_FIRST_NODE = text("""
    SELECT coalesce(nullif(event_data ->> '$.node_info.path', ''), event_data ->> '$.author') FROM events
    WHERE app_name = :app AND user_id = :user AND session_id = :id AND event_data ->> '$.author' != 'user'
    ORDER BY timestamp LIMIT 1
""")


@dataclass(frozen=True)
class Names:
    """ADK finds a session by the name of its app, and resumes it by the name of its root agent."""

    app: str
    root: str | None


@asynccontextmanager
async def open_sessions(path: Path, database: Database) -> AsyncIterator[SessionStore]:
    # ADK 2.17 creates its tables in several transactions, and refuses the file forever after a crash between them.
    if not path.exists():
        draft = path.with_suffix(".new")
        draft.parent.mkdir(parents=True, exist_ok=True)
        draft.unlink(missing_ok=True)
        async with DatabaseSessionService(_url(draft)) as sessions:
            await sessions.prepare_tables()
        draft.rename(path)

    with closing(sqlite3.connect(path, autocommit=True)) as connection:
        connection.execute("PRAGMA journal_mode = WAL")
        connection.execute("CREATE INDEX IF NOT EXISTS sessions_by_id ON sessions (id)")

    store = SessionStore(path, database)
    async with store:
        yield store


def _url(path: Path) -> str:
    return URL.create("sqlite+aiosqlite", database=str(path)).render_as_string()


class SessionStore(DatabaseSessionService):
    """Repeats a save that has failed, and presents an open tool call as its session's last event.

    Only then does ADK 2.17 resume the call. It would complete without the work after a callback has changed the state.
    """

    def __init__(self, path: Path, database: Database) -> None:
        # With several connections to SQLite, a burst fails tasks with "database is locked".
        super().__init__(_url(path), pool_size=1, max_overflow=0, pool_timeout=None)
        self._database = database

    async def create_session(self, **request: Any) -> Session:
        return await self._database.save(partial(super().create_session, **request), OperationalError)

    async def get_session(self, **query: Any) -> Session | None:
        session = await super().get_session(**query)
        if session:
            move_open_call_to_end(session.events)
        return session

    async def append_event(self, session: Session, event: Event) -> Event:
        stored = await self._database.save(partial(super().append_event, session, event), OperationalError)
        move_open_call_to_end(session.events)
        return stored

    async def delete_user_state(self, app_name: str, user_id: str) -> None:
        async with self.db_engine.begin() as connection:
            await connection.execute(_DELETE_USER_STATE, {"app": app_name, "user": user_id})

    async def owners_of(self, session_id: str) -> list[tuple[str, str]]:
        """Returns the app and the user of each session with an id."""
        async with self.db_engine.execution_options(read_only=True).connect() as connection:
            return [(app, user) for app, user in await connection.execute(_OWNERS, {"id": session_id})]

    async def names_of(self, session_id: str) -> Names | None:
        """Returns the names under which a session began, or None if there is no such session."""
        for app, user in await self.owners_of(session_id):
            async with self.db_engine.execution_options(read_only=True).connect() as connection:
                path = await connection.scalar(_FIRST_NODE, {"app": app, "user": user, "id": session_id})

            # A path looks like "shop@1/clerk@1".
            return Names(app, path and path.partition("/")[0].partition("@")[0])
        return None

    async def hold_reply(self, session: Session, reply: Content, metadata: dict[str, Any]) -> bool:
        """Stores a reply and returns True if a parallel agent still waits for its own. They then continue together."""
        ids = {part.function_response.id for part in reply.parts or [] if part.function_response}
        questions = open_questions(session.events)
        asked = next((event for event in questions if ids.intersection(event.long_running_tool_ids or ())), None)
        if asked is None:
            return False

        branches = {question.branch for question in questions if question.invocation_id == asked.invocation_id}
        if len(branches) == 1:
            return False

        event = Event(author="user", content=reply, custom_metadata=metadata)
        event.invocation_id = asked.invocation_id
        event.branch = asked.branch
        event.isolation_scope = asked.isolation_scope
        await self.append_event(session, event)
        return True

    async def store_missing_question(self, session: Session, events: Sequence[Event]) -> Event | None:
        """With parallel calls, ADK 2.17 stores that one needs approval before it asks, and doesn't ask on resuming."""
        asked = {held_call_id(call) for event in events for call in event.get_function_calls()}
        results = next((event for event in events if event.actions.requested_tool_confirmations.keys() - asked), None)
        if results is None:
            return None

        calls = [event for event in session.events if event.author == results.author and event.get_function_calls()]
        invocation = InvocationContext(
            session_service=self,
            session=session,
            agent=LlmAgent(name=results.author),
            invocation_id=results.invocation_id,
            branch=results.branch,
        )

        question = generate_request_confirmation_event(invocation, calls[-1], results)
        if question is None:
            return None

        question.custom_metadata = results.custom_metadata
        question.node_info = results.node_info
        question.isolation_scope = results.isolation_scope
        return await self.append_event(session, question)
