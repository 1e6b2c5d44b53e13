# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Tests examples/python-service/delegations.py. TestPythonTutorial runs this file with the roles of docs/python.md.

The agent "clerk" is the ADK example, and "scripted" is the harness's ScriptedAgent.
"""

import asyncio
import json
import os
import subprocess
import unittest
from urllib.request import urlopen

from delegations import ContentMissing, Delegations, KeyInUse, Unsuccessful
from kubernetes.aio import client, config

ANNA = "orders:anna"
BEN = "orders:ben"


def count(order, event):
    with urlopen(f"{os.environ['SHOP_URL']}/orders/{order}") as response:
        return json.load(response).get(event, 0)


def kubectl_as_admin(*args):
    return subprocess.check_output(["kubectl", "--kubeconfig=.local/kubeconfig", *args], text=True)


def config_map_ref(job, artifact):
    return json.loads(kubectl_as_admin("get", "delegation", job, f"-ojsonpath={{.status.{artifact}.configMapRefs[0]}}"))


def replies_to(job):
    delegations = json.loads(kubectl_as_admin("get", "delegations", "-ojson"))["items"]
    return [d["metadata"]["name"] for d in delegations if d["spec"].get("continues", {}).get("name") == job]


def prevent_self_approval(agent, is_on):
    """Returns once the operator has seen the change."""
    patch = json.dumps({"spec": {"preventSelfApproval": is_on}})
    generation = kubectl_as_admin(
        "patch", "remoteagent", agent, "--type=merge", f"--patch={patch}", "-ojsonpath={.metadata.generation}"
    )
    kubectl_as_admin("wait", "remoteagent", agent, f"--for=jsonpath={{.status.observedGeneration}}={generation}")


class DelegationsTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        await config.load_config()
        self.jobs = Delegations(await self.enterAsyncContext(client.ApiClient()), "shop")

    async def question_of(self, job):
        return next((question for question in await self.jobs.questions() if question.job == job), None)

    async def ask(self, text, agent="clerk", user=None):
        job = await self.jobs.submit(text, agent, text, user=user)
        self.assertEqual(await self.jobs.wait(job), "InputRequired")
        return await self.question_of(job)

    async def assert_unsuccessful(self, reason, call):
        with self.assertRaises(Unsuccessful) as raised:
            await call
        self.assertEqual(raised.exception.reason, reason)

    async def test_any_key_gets_its_own_job(self):
        keys = ["A_1", "a-1", "注文", "x" * 300, "x" * 301]

        jobs = {await self.jobs.submit(key, "scripted", "key now") for key in keys}

        self.assertEqual([await self.jobs.wait(job) for job in jobs], ["Completed"] * len(keys))

    async def test_concurrent_submissions_do_the_work_once(self):
        jobs = await asyncio.gather(*(self.jobs.submit("ship/20", "clerk", "Ship order 20") for _ in range(5)))

        self.assertEqual({await self.jobs.result(job) for job in jobs}, {"Order 20 is shipped."})
        self.assertEqual(count(20, "shipped"), 1)

    async def test_a_key_is_refused_for_other_work(self):
        await self.jobs.submit("used", "scripted", "first")

        for agent, text in [("scripted", "second"), ("clerk", "first")]:
            with self.subTest(agent=agent, text=text), self.assertRaises(KeyInUse):
                await self.jobs.submit("used", agent, text)

    async def test_a_key_is_refused_for_other_request_metadata(self):
        await self.jobs.submit("customer", "scripted", "first", request_metadata={"customer": "c-1"})

        for other in ({"customer": "c-2"}, None):
            with self.subTest(request_metadata=other), self.assertRaises(KeyInUse):
                await self.jobs.submit("customer", "scripted", "first", request_metadata=other)

    async def test_a_key_is_refused_for_another_expectation(self):
        await self.jobs.submit("unchecked", "scripted", "first")

        with self.assertRaises(KeyInUse):
            await self.jobs.submit("unchecked", "scripted", "first", expect={"text": "done"})

    async def test_a_key_stays_used_after_its_job_is_deleted(self):
        job = await self.jobs.submit("deleted", "scripted", "first now")
        await self.jobs.result(job)
        kubectl_as_admin("delete", "delegation", job)

        await self.jobs.submit("deleted", "scripted", "second now")

        await self.assert_unsuccessful("MessageIDInUse", self.jobs.result(job))

    async def test_a_failed_job_raises_its_reason(self):
        job = await self.jobs.submit("broken", "scripted", "broken fail=1")

        await self.assert_unsuccessful("Failed", self.jobs.result(job))

    async def test_an_unmet_expectation_raises_with_what_the_agent_said(self):
        shipped = {"name": "ship", "response": {"state": "shipped"}}
        job = await self.jobs.submit("ship/27", "clerk", "Pretend to ship order 27", expect={"tools": [shipped]})

        with self.assertRaises(Unsuccessful) as raised:
            await self.jobs.result(job)

        self.assertEqual(raised.exception.reason, "ExpectationNotMet")
        self.assertEqual(raised.exception.preview, "Order 27 is shipped.")

    async def test_a_result_is_read_from_one_config_map_or_several(self):
        for size in (10_000, 2_000_000):
            with self.subTest(size=size):
                job = await self.jobs.submit(f"size/{size}", "scripted", f"large size={size}")

                self.assertEqual((await self.jobs.result(job)).count("x"), size)

    async def test_a_deleted_result_is_an_error(self):
        job = await self.jobs.submit("lost", "scripted", "lost size=10000")
        await self.jobs.wait(job)

        kubectl_as_admin("delete", "configmap", config_map_ref(job, "artifacts[0]")["name"])

        with self.assertRaises(ContentMissing):
            await self.jobs.result(job)

    async def test_a_question_has_its_whole_text(self):
        for order in ("21", "21" * 2000):
            with self.subTest(length=len(order)):
                question = await self.ask(f"Refund order {order}")

                self.assertIn(f'"{order}"', question.text)

    async def test_a_question_has_the_request_metadata_of_its_job(self):
        job = await self.jobs.submit("for-whom", "scripted", "whom ask=Pay?", request_metadata={"customer": "c-1"})
        await self.jobs.wait(job)

        self.assertEqual((await self.question_of(job)).request_metadata, {"customer": "c-1"})

    async def test_a_forged_question_has_no_text(self):
        question = await self.ask("forged ask=" + "why" * 2000, agent="scripted")
        ref = config_map_ref(question.job, "questions[0].artifacts[0]")

        kubectl_as_admin("delete", "configmap", ref["name"])
        kubectl_as_admin("create", "configmap", ref["name"], f"--from-literal={ref['key']}=harmless")

        self.assertIsNone((await self.question_of(question.job)).text)

    async def test_a_rejection_does_not_pay_and_closes_the_question(self):
        question = await self.ask("Refund order 22")

        await self.jobs.reject(question.job, question.digest, "The parcel has arrived.", user=ANNA)

        self.assertIsNone(await self.question_of(question.job))
        await self.assert_unsuccessful("QuestionClosed", self.jobs.approve(question.job, question.digest, user=BEN))
        self.assertEqual(await self.jobs.wait(question.job), "Completed")
        self.assertEqual(count(22, "refunded"), 0)

    async def test_a_repeated_approval_leaves_the_next_question_open(self):
        question = await self.ask("twice ask=First|Second", agent="scripted")
        await self.jobs.approve(question.job, question.digest, user=ANNA)
        await self.jobs.wait(question.job)

        await self.jobs.approve(question.job, question.digest, user=ANNA)

        self.assertEqual((await self.question_of(question.job)).text, "Second")

    async def test_concurrent_approvals_create_one_reply(self):
        question = await self.ask("Refund order 26")

        await asyncio.gather(*(self.jobs.approve(question.job, question.digest, user=ANNA) for _ in range(5)))

        self.assertEqual(await self.jobs.wait(question.job), "Completed")
        self.assertEqual(replies_to(question.job), [f"{question.job}-reply-1"])
        self.assertEqual(count(26, "refunded"), 1)

    async def test_a_user_can_approve_again_after_a_reply_has_failed(self):
        prevent_self_approval("scripted", True)
        question = await self.ask("again ask=Pay?", agent="scripted", user=BEN)
        await self.assert_unsuccessful("SelfApproval", self.jobs.approve(question.job, question.digest, user=BEN))
        prevent_self_approval("scripted", False)

        await self.jobs.approve(question.job, question.digest, user=BEN)
        await self.jobs.approve(question.job, question.digest, user=BEN)

        self.assertEqual(await self.jobs.wait(question.job), "Completed")
        self.assertEqual(replies_to(question.job), [f"{question.job}-reply-1", f"{question.job}-reply-1-2"])

    async def test_a_reply_to_an_unknown_question_is_refused(self):
        question = await self.ask("unknown ask=Pay?", agent="scripted")
        other_digest = "f" * len(question.digest)

        await self.assert_unsuccessful("QuestionClosed", self.jobs.approve(question.job, other_digest, user=ANNA))

    async def test_only_a_second_person_can_approve(self):
        question = await self.ask("Refund order 23", user=BEN)

        await self.assert_unsuccessful("SelfApproval", self.jobs.approve(question.job, question.digest, user=BEN))
        self.assertEqual(await self.question_of(question.job), question)

        await self.jobs.approve(question.job, question.digest, user=ANNA)
        self.assertEqual(await self.jobs.wait(question.job), "Completed")
        self.assertEqual(count(23, "refunded"), 1)

    async def test_the_service_replies_only_as_the_listed_staff(self):
        question = await self.ask("Refund order 24")

        for user, refusal in [(None, "requires the approve verb"), ("orders:eve", "cannot impersonate")]:
            with self.subTest(user=user), self.assertRaisesRegex(client.ApiException, refusal):
                await self.jobs.approve(question.job, question.digest, user=user)

    async def test_an_approver_needs_another_role_to_submit(self):
        with self.assertRaisesRegex(client.ApiException, "may create only replies"):
            await self.jobs.submit("refund/25", "clerk", "Refund order 25", user=ANNA)


if __name__ == "__main__":
    unittest.main()
