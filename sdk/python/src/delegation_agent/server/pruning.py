# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Deletes old conversations."""

import asyncio
import logging
import time
from datetime import timedelta
from functools import partial

from ..storage import conversations
from ..storage.database import Database
from ..storage.gate import wait
from .adapter import Adapter

# This is far longer than the card's promise to deduplicate, which begins before a task ends.
RETENTION = timedelta(days=30)
INTERVAL = timedelta(hours=1)

logger = logging.getLogger(__name__)


async def prune_forever(adapter: Adapter, database: Database) -> None:
    while True:
        before = time.time() - RETENTION.total_seconds()
        for context_id in await database.read(partial(conversations.expired, before=before)):
            try:
                await _prune(adapter, database, context_id, before)
            except Exception:
                logger.exception("Conversation %s can't be pruned", context_id)

        await asyncio.sleep(INTERVAL.total_seconds())


async def _prune(adapter: Adapter, database: Database, context_id: str, before: float) -> None:
    """The tasks go first, so that no task enters a conversation that is half deleted."""
    if await wait(database.write(partial(conversations.delete_tasks_if_expired, context_id=context_id, before=before))):
        await adapter.forget(context_id)
        await wait(database.write(partial(conversations.mark_pruned, context_id=context_id)))
