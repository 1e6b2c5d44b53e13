# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Makes one call of delegation_agent.client for each line of its input, and then prints a line."""

import asyncio
import contextlib
import sys

from kubernetes.aio import client, config

from delegation_agent.client import Delegations


async def call(jobs: Delegations, words: list[str]) -> None:
    match words:
        case ["submit", key]:
            await jobs.submit(key, "instant", "Hello")
        case ["result", job]:
            await jobs.result(job)
        case ["questions"]:
            await jobs.questions()
        case ["wait", timeout, *batch]:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(float(timeout.removesuffix("s"))):
                    await asyncio.gather(*(jobs.wait(job) for job in batch))
        case _:
            raise ValueError(f"unknown call: {words}")


async def main(namespace: str) -> None:
    await config.load_config()
    async with client.ApiClient() as api:
        jobs = Delegations(api, namespace)
        while line := await asyncio.to_thread(sys.stdin.readline):
            await call(jobs, line.split())
            print("done", flush=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
