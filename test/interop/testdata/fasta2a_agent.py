# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""An agent on fasta2a, the A2A server of Pydantic AI. It reads only text parts, and returns their words in capitals.
If the text ends with "then throttle", it raises an error after the work, as a model client would.

Usage: fasta2a_agent.py ADDRESS PUBLIC_URL
"""

import contextlib
import sys

import uvicorn
from fasta2a import FastA2A, Worker
from fasta2a.broker import InMemoryBroker
from fasta2a.storage import InMemoryStorage


class Capitals(Worker):
    async def run_task(self, params):
        text = " ".join(part["text"] for part in params["message"]["parts"] if part["kind"] == "text")
        print("ran:", text, flush=True)
        if text.endswith("then throttle"):
            raise RuntimeError("the model responded with 429")

        await self.storage.update_task(params["id"], state="completed", new_artifacts=self.build_artifacts(text.upper()))

    async def cancel_task(self, params):
        await self.storage.update_task(params["id"], state="canceled")

    def build_message_history(self, history):
        return history

    def build_artifacts(self, result):
        return [{"artifact_id": "result", "parts": [{"kind": "text", "text": result}]}]


storage, broker = InMemoryStorage(), InMemoryBroker()


@contextlib.asynccontextmanager
async def lifespan(app):
    async with app.task_manager, Capitals(broker=broker, storage=storage).run():
        yield


host, port = sys.argv[1].split(":")
uvicorn.run(FastA2A(storage=storage, broker=broker, url=sys.argv[2], lifespan=lifespan), host=host, port=int(port))
