# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Requests a refund, approves it for a member of staff, and prints the result. See docs/python.md."""

import asyncio

from kubernetes.aio import client, config

from delegation_agent.client import Delegations


async def main():
    await config.load_config()  # your kubeconfig, or the ServiceAccount in a pod
    async with client.ApiClient() as api, asyncio.timeout(120):
        jobs = Delegations(api, namespace="shop")

        refunded = {"name": "refund", "response": {"order": "18", "state": "refunded"}}
        job = await jobs.submit("refund/18", "clerk", "Refund order 18", expect={"tools": [refunded]})
        print(job, "is", await jobs.wait(job))

        # A real service shows the question to Anna, and replies when she has decided.
        for question in await jobs.questions():
            if question.job == job:
                print(question.preview)
                await jobs.approve(job, question.digest, user="orders:anna")

        print(await jobs.result(job))


asyncio.run(main())
