# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Tests delegation_agent.client. TestPythonTutorial runs this file with the roles of docs/python.md.

The agent "clerk" is the ADK example, and "scripted" is the harness's ScriptedAgent. FAULTS_URL serves the faults
that only the Go test can cause.
"""

import asyncio
import contextlib
import itertools
import json
import os
import re
import subprocess
import unittest
from datetime import UTC, datetime, timedelta, timezone
from unittest import mock
from urllib.parse import urlsplit
from urllib.request import urlopen

from kubernetes.aio import client, config

from delegation_agent.client import (
    ContentMissing,
    Delegations,
    ExpectationNotChecked,
    KeyInUse,
    Unsuccessful,
    retries,
    watch,
)

ANNA = "orders:anna"
BEN = "orders:ben"
SERVICE = "system:serviceaccount:shop:orders"
PATIENCE_SECONDS = 90
# The script of a task whose result is too large for a cluster without a bucket.
TOO_LARGE = "huge now size=5000000"


def count(order, event):
    with urlopen(f"{os.environ['SHOP_URL']}/orders/{order}") as response:
        return json.load(response).get(event, 0)


def kubectl_as_admin(*args, stdin=None):
    return subprocess.check_output(["kubectl", "--kubeconfig=.local/kubeconfig", *args], input=stdin, text=True)


def create_job_without_store(name, script):
    spec = {"agentRef": {"name": "scripted"}, "message": {"parts": [{"text": script}]}, "output": {"store": "None"}}
    job = {
        "apiVersion": "a2a.delegation.dev/v1alpha1",
        "kind": "Delegation",
        "metadata": {"name": name},
        "spec": spec,
    }
    kubectl_as_admin("create", "--filename=-", stdin=json.dumps(job))


def field_of(job, path):
    return kubectl_as_admin("get", "delegation", job, f"-ojsonpath={{{path}}}")


def reason_of(job):
    return field_of(job, '.status.conditions[?(@.type=="Ready")].reason')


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


def mark_as_done(job):
    subprocess.check_call(["kubectl", "delegation", "resolve", job, "--done", "--kubeconfig=.local/kubeconfig"])
    kubectl_as_admin("wait", "delegation", job, "--for=condition=Succeeded")


async def eventually(is_true):
    async with asyncio.timeout(PATIENCE_SECONDS):
        while not await asyncio.to_thread(is_true):
            await asyncio.sleep(0.1)


def service_may(verb, resource):
    try:
        kubectl_as_admin("auth", "can-i", verb, resource, f"--as={SERVICE}")
    except subprocess.CalledProcessError:
        return False
    return True


@contextlib.asynccontextmanager
async def config_maps_forbidden():
    kubectl_as_admin("delete", "role", "read-results")
    try:
        await eventually(lambda: not service_may("get", "configmaps"))
        yield
    finally:
        kubectl_as_admin("create", "role", "read-results", "--verb=get", "--resource=configmaps")
        await eventually(lambda: service_may("get", "configmaps"))


@contextlib.asynccontextmanager
async def watch_forbidden():
    def allow(*verbs):
        patch = json.dumps([{"op": "replace", "path": "/rules/0/verbs", "value": verbs}])
        kubectl_as_admin("patch", "role", "delegate", "--type=json", f"--patch={patch}")

    allow("create", "get", "list")
    try:
        await eventually(lambda: not service_may("watch", "delegations"))
        yield
    finally:
        allow("create", "get", "list", "watch")
        await eventually(lambda: service_may("watch", "delegations"))


def start_now(job):
    kubectl_as_admin("patch", "delegation", job, "--type=merge", '-p{"spec":{"notBefore":null}}')


async def cause(fault):
    response = await asyncio.to_thread(urlopen, f"{os.environ['FAULTS_URL']}/{fault}")
    response.close()


@contextlib.asynccontextmanager
async def silent_connections(number):
    """Yields a client whose first connections get no response. The later ones reach the API server."""
    configuration = client.Configuration.get_default_copy()
    target = urlsplit(configuration.host)
    connections = itertools.count(1)

    async def pipe(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                writer.write(data)

    async def serve(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            if next(connections) <= number:
                await reader.read()
                return
            server_reader, server_writer = await asyncio.open_connection(target.hostname, target.port)
            await asyncio.gather(pipe(reader, server_writer), pipe(server_reader, writer))

    with contextlib.closing(await asyncio.start_server(serve, "127.0.0.1")) as relay:
        configuration.host = f"https://{target.hostname}:{relay.sockets[0].getsockname()[1]}"
        async with client.ApiClient(configuration) as api:
            yield Delegations(api, "shop")


class DelegationsTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        await config.load_config()
        self.api = await self.enterAsyncContext(client.ApiClient())
        self.jobs = Delegations(self.api, "shop")

    def replace_responses(self, method, resource, errors):
        """Lets the next requests for a resource reach the API server, but end with the errors."""
        call_api = self.api.call_api

        async def call(request_method, url, *args, **kwargs):
            response = await call_api(request_method, url, *args, **kwargs)
            if errors and request_method == method and f"/{resource}" in url:
                await response.read()
                raise errors.pop(0)
            return response

        self.enterContext(mock.patch.object(self.api, "call_api", call))

    def record_requests(self, rewrite=lambda url: url):
        """Returns the URLs of the client's reads, lists and watches. Each is added when its response begins."""
        requests = {"get": [], "list": [], "watch": []}
        call_api = self.api.call_api

        async def call(method, url, *args, **kwargs):
            response = await call_api(method, rewrite(url), *args, **kwargs)
            if "watch=true" in url:
                requests["watch"].append(url)
            else:
                requests["list" if urlsplit(url).path.endswith("/delegations") else "get"].append(url)
            return response

        self.enterContext(mock.patch.object(self.api, "call_api", call))
        return requests

    async def submit_for_later(self, key):
        """Returns a job that doesn't change until start_now."""
        job = await self.jobs.submit(key, "scripted", f"{key} now", not_before=datetime(2099, 1, 3, tzinfo=UTC))
        await eventually(lambda: reason_of(job) == "WaitingForStart")
        return job

    async def start_pending_approval(self, question):
        """Returns a running call of approve, whose reply is suspended."""
        call_api = self.api.call_api

        async def call(method, url, headers, body, *args, **kwargs):
            if body:
                body["spec"]["suspend"] = True
            return await call_api(method, url, headers, body, *args, **kwargs)

        with mock.patch.object(self.api, "call_api", call):
            approval = asyncio.create_task(self.jobs.approve(question.job, question.digest, user=ANNA))
            await eventually(lambda: replies_to(question.job))
        return approval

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

    async def test_a_completed_job_does_not_pass_for_another_expectation(self):
        job = await self.jobs.submit("unchecked", "scripted", "unchecked now")
        await self.jobs.result(job)

        with self.assertRaises(ExpectationNotChecked):
            await self.jobs.submit("unchecked", "scripted", "unchecked now", expect={"text": "done"})

    async def test_a_corrected_expectation_finds_the_failed_job(self):
        job = await self.jobs.submit("typo", "scripted", "typo now", expect={"text": "reslut"})
        await self.jobs.wait(job)

        again = await self.jobs.submit("typo", "scripted", "typo now", expect={"text": "result"})

        await self.assert_unsuccessful("ExpectationNotMet", self.jobs.result(again))

    async def test_a_corrected_expectation_finds_the_job_that_is_marked_as_done(self):
        job = await self.jobs.submit("overruled", "scripted", "overruled now", expect={"text": "reslut"})
        await self.jobs.wait(job)
        mark_as_done(job)

        again = await self.jobs.submit("overruled", "scripted", "overruled now", expect={"text": "result"})

        self.assertEqual(await self.jobs.result(again), f"result of {job}")

    async def test_a_key_stays_used_after_its_job_is_deleted(self):
        job = await self.jobs.submit("deleted", "scripted", "first now")
        await self.jobs.result(job)
        kubectl_as_admin("delete", "delegation", job)

        await self.jobs.submit("deleted", "scripted", "second now")

        await self.assert_unsuccessful("MessageIDInUse", self.jobs.result(job))

    async def test_a_wait_continues_until_the_start_time(self):
        job = await self.jobs.submit(
            "later", "clerk", "Ship order 30", not_before=datetime.now(UTC) + timedelta(days=1)
        )
        await eventually(lambda: reason_of(job) == "WaitingForStart")

        with self.assertRaises(TimeoutError):
            await asyncio.wait_for(self.jobs.wait(job), 2)
        self.assertEqual(count(30, "shipped"), 0)

        start_now(job)
        self.assertEqual(await self.jobs.wait(job), "Completed")

    async def test_a_job_keeps_its_first_start_time(self):
        start = datetime(2099, 1, 3, 2, tzinfo=timezone(timedelta(hours=1)))
        job = await self.jobs.submit("saturday", "clerk", "Hello", not_before=start)

        with self.assertLogs("delegation_agent.client", "WARNING"):
            await self.jobs.submit("saturday", "clerk", "Hello", not_before=start + timedelta(days=7))

        self.assertEqual(field_of(job, ".spec.notBefore"), "2099-01-03T01:00:00Z")

    async def test_a_job_does_not_start_after_its_window(self):
        job = await self.jobs.submit("missed", "clerk", "Ship order 31", not_after=datetime(2020, 1, 1, tzinfo=UTC))

        self.assertEqual(await self.jobs.wait(job), "Undelivered")
        self.assertEqual(count(31, "shipped"), 0)

    async def test_a_time_needs_a_zone(self):
        with self.assertRaisesRegex(ValueError, "no time zone"):
            await self.jobs.submit("naive", "clerk", "Hello", not_before=datetime(2099, 1, 3))

    async def test_a_job_gets_the_results_of_a_batch_with_a_tolerated_failure(self):
        batch = [await self.jobs.submit(f"tolerated/{text}", "clerk", text) for text in ("Ship order 32", "Fail")]

        job = await self.jobs.submit("tolerated", "clerk", "Pretend to ship it", results_of=batch, max_failed=1)

        # Only the batch's results name the order.
        self.assertEqual(await self.jobs.result(job), "Order 32 is shipped.")

    async def test_a_wait_ends_if_too_many_jobs_of_a_batch_have_failed(self):
        batch = [await self.jobs.submit(f"stalled/{text}", "clerk", text) for text in ("Hello", "Fail")]

        job = await self.jobs.submit("stalled", "clerk", "Summarize", results_of=batch)

        self.assertEqual(await asyncio.wait_for(self.jobs.wait(job), PATIENCE_SECONDS), "Pending")
        self.assertEqual(reason_of(job), "DependencyFailed")

    async def test_a_summary_of_a_job_in_the_bucket_gets_that_store_and_a_wait_ends_at_its_stall(self):
        member = await self.jobs.submit("hidden/member", "clerk", "Hello")
        await self.jobs.wait(member)
        kubectl_as_admin("patch", "delegation", member, "--type=merge", '-p{"spec":{"output":{"store":"Bucket"}}}')

        job = await self.jobs.submit("hidden", "clerk", "Summarize", results_of=[member])

        # This manager has no bucket.
        self.assertEqual(await asyncio.wait_for(self.jobs.wait(job), PATIENCE_SECONDS), "Pending")
        self.assertEqual(kubectl_as_admin("get", "delegation", job, "-ojsonpath={.spec.output.store}"), "Bucket")

    async def test_a_key_is_refused_only_for_another_batch(self):
        job = await self.jobs.submit("batch", "clerk", "Summarize", results_of=["a", "b"])

        self.assertEqual(await self.jobs.submit("batch", "clerk", "Summarize", results_of=["a", "b"]), job)
        with self.assertRaises(KeyInUse):
            await self.jobs.submit("batch", "clerk", "Summarize", results_of=["a", "c"])

    async def test_max_failed_needs_a_batch(self):
        with self.assertRaisesRegex(ValueError, "results_of"):
            await self.jobs.submit("no-batch", "clerk", "Summarize", max_failed=1)

    async def test_a_deleted_job_is_not_found(self):
        question = await self.ask("gone ask=Pay?", agent="scripted")

        kubectl_as_admin("delete", "delegation", question.job)

        await self.assert_unsuccessful("NotFound", self.jobs.wait(question.job))
        await self.assert_unsuccessful("NotFound", self.jobs.result(question.job))
        await self.assert_unsuccessful("NotFound", self.jobs.approve(question.job, question.digest, user=ANNA))

    async def test_a_pending_approval_stops_waiting_for_a_deleted_job(self):
        question = await self.ask("orphan ask=Pay?", agent="scripted")
        approval = await self.start_pending_approval(question)

        kubectl_as_admin("delete", "delegation", question.job)

        with self.assertRaises(Unsuccessful) as raised:
            await asyncio.wait_for(approval, PATIENCE_SECONDS)
        self.assertIn(raised.exception.reason, ("NotFound", "QuestionClosed"))

    async def test_a_failed_job_raises_its_reason(self):
        job = await self.jobs.submit("broken", "scripted", "broken fail=1")

        await self.assert_unsuccessful("Failed", self.jobs.result(job))

    async def test_an_unmet_expectation_raises_with_what_the_agent_said(self):
        expect = {"tools": [{"name": "ship"}]}
        job = await self.jobs.submit("ship/27", "clerk", "Pretend to ship order 27", expect=expect)

        with self.assertRaises(Unsuccessful) as raised:
            await self.jobs.result(job)

        self.assertEqual(raised.exception.reason, "ExpectationNotMet")
        self.assertEqual(raised.exception.preview, "Order 27 is shipped.")

    async def test_a_result_is_read_from_one_config_map_or_several(self):
        for size in (10_000, 2 * 1024 * 1024):
            with self.subTest(size=size):
                job = await self.jobs.submit(f"size/{size}", "scripted", f"large size={size}")

                self.assertEqual((await self.jobs.result(job)).count("x"), size)

    async def test_a_result_that_is_too_large_to_store_is_missing(self):
        job = await self.jobs.submit("huge/result", "scripted", TOO_LARGE)

        with self.assertRaisesRegex(ContentMissing, "The work is done"):
            await self.jobs.result(job)

    async def test_a_job_without_its_result_is_completed_only_once_it_is_marked_as_done(self):
        job = await self.jobs.submit("huge/wait", "scripted", TOO_LARGE)
        self.assertEqual(await self.jobs.wait(job), "ResultMissing")

        mark_as_done(job)

        self.assertEqual(await self.jobs.wait(job), "Completed")

    async def test_a_job_without_its_result_does_not_pass_for_another_expectation(self):
        job = await self.jobs.submit("huge/unchecked", "scripted", TOO_LARGE)
        await self.jobs.wait(job)

        with self.assertRaises(ExpectationNotChecked):
            await self.jobs.submit("huge/unchecked", "scripted", TOO_LARGE, expect={"text": "done"})

    async def test_a_deleted_result_is_an_error(self):
        job = await self.jobs.submit("lost", "scripted", "lost size=10000")
        await self.jobs.wait(job)

        kubectl_as_admin("delete", "configmap", config_map_ref(job, "artifacts[0]")["name"])

        with self.assertRaises(ContentMissing):
            await self.jobs.result(job)

    async def test_a_result_that_went_with_its_job_and_its_task_is_an_error(self):
        job = await self.jobs.submit("forgotten", "scripted", "forgotten now")
        await self.jobs.result(job)
        kubectl_as_admin("delete", "delegation", job)
        await cause("forget-tasks")

        await self.jobs.submit("forgotten", "scripted", "forgotten now")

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

    async def test_a_question_has_its_grounds(self):
        question = await self.ask("Ship and refund order 33")

        self.assertEqual(question.tools, [{"name": "ship", "succeeded": 1}])
        self.assertEqual(question.state_message, "It has shipped late, so a refund is due.")

    async def test_a_forged_question_has_no_text(self):
        question = await self.ask("forged ask=" + "why" * 2000, agent="scripted")
        ref = config_map_ref(question.job, "questions[0].artifacts[0]")

        kubectl_as_admin("delete", "configmap", ref["name"])
        kubectl_as_admin("create", "configmap", ref["name"], f"--from-literal={ref['key']}=harmless")

        self.assertIsNone((await self.question_of(question.job)).text)

    async def test_a_binary_or_empty_question_has_no_text(self):
        for script in ("binary ask=Pay? scan", "empty ask="):
            with self.subTest(script=script):
                question = await self.ask(script, agent="scripted")

                self.assertIsNone(question.text)

    async def test_a_question_that_is_not_stored_has_no_text(self):
        create_job_without_store("unstored-question", "unstored ask=Pay?")
        await self.jobs.wait("unstored-question")

        self.assertIsNone((await self.question_of("unstored-question")).text)

    async def test_a_forbidden_question_has_no_text_and_hides_no_other(self):
        long = await self.ask("forbidden ask=" + "why" * 2000, agent="scripted")
        short = await self.ask("allowed ask=Pay?", agent="scripted")
        self.enterContext(mock.patch.object(retries, "REFUSAL_RETRIES", 0))

        async with config_maps_forbidden():
            texts = {question.job: question.text for question in await self.jobs.questions()}

        self.assertIsNone(texts[long.job])
        self.assertEqual(texts[short.job], "Pay?")

    async def test_a_rejection_does_not_pay_and_closes_the_question(self):
        question = await self.ask("Refund order 22")

        await self.jobs.reject(question.job, question.digest, "The parcel has arrived.", user=ANNA)

        self.assertIsNone(await self.question_of(question.job))
        await self.assert_unsuccessful("QuestionClosed", self.jobs.approve(question.job, question.digest, user=BEN))
        await self.assert_unsuccessful("ApprovalRejected", self.jobs.result(question.job))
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
        self.enterContext(mock.patch.object(retries, "REFUSAL_RETRIES", 0))
        question = await self.ask("Refund order 24")

        for user, refusal in [(None, "requires the approve verb"), ("orders:eve", "cannot impersonate")]:
            with self.subTest(user=user), self.assertRaisesRegex(client.ApiException, refusal):
                await self.jobs.approve(question.job, question.digest, user=user)

    async def test_an_approver_needs_another_role_to_submit(self):
        self.enterContext(mock.patch.object(retries, "REFUSAL_RETRIES", 0))

        with self.assertRaisesRegex(client.ApiException, "may create only replies"):
            await self.jobs.submit("refund/25", "clerk", "Refund order 25", user=ANNA)

    async def test_idle_waits_share_one_watch_and_stop_reading(self):
        self.enterContext(mock.patch.object(watch, "WATCH_SECONDS", 1))
        job = await self.submit_for_later("idle")
        requests = self.record_requests()

        waits = asyncio.gather(*(self.jobs.wait(job) for _ in range(200)))
        await eventually(lambda: len(requests["watch"]) >= 2)
        create_job_without_store("unrelated", "unrelated now")
        watches = len(requests["watch"])
        await eventually(lambda: len(requests["watch"]) > watches)

        self.assertLessEqual(len(requests["get"]), 2 * 200)  # before and after the watch starts
        self.assertEqual(len(requests["list"]), 1)
        start_now(job)
        self.assertEqual(set(await asyncio.wait_for(waits, PATIENCE_SECONDS)), {"Completed"})

    async def test_a_wait_loads_no_other_job(self):
        job = await self.submit_for_later("alone")
        requests = self.record_requests()

        wait = asyncio.create_task(self.jobs.wait(job))
        await eventually(lambda: requests["watch"])
        wait.cancel()

        self.assertIn("fieldSelector=metadata.name", requests["list"][0])
        self.assertRegex(requests["watch"][0], "resourceVersion=[1-9]")

    async def test_a_wait_for_a_finished_job_is_one_request(self):
        job = await self.jobs.submit("finished", "scripted", "finished now")
        await self.jobs.wait(job)
        requests = self.record_requests()

        await self.jobs.wait(job)

        self.assertEqual({verb: len(urls) for verb, urls in requests.items()}, {"get": 1, "list": 0, "watch": 0})

    async def test_the_watch_ends_with_the_last_wait(self):
        job = await self.submit_for_later("last")
        requests = self.record_requests()
        tasks = asyncio.all_tasks()
        first, last = (asyncio.create_task(self.jobs.wait(job)) for _ in range(2))
        await eventually(lambda: requests["watch"])

        first.cancel()
        start_now(job)

        self.assertEqual(await asyncio.wait_for(last, PATIENCE_SECONDS), "Completed")
        loop = asyncio.get_running_loop()
        await eventually(lambda: asyncio.all_tasks(loop) <= tasks)

    async def test_a_wait_starts_over_after_its_version_has_expired(self):
        job = await self.submit_for_later("expired")
        versions = ["1"]  # older than the API server's history

        def expire_once(url):
            return re.sub(r"(?<=resourceVersion=)\d+", lambda match: versions.pop() if versions else match[0], url)

        requests = self.record_requests(expire_once)

        with self.assertLogs("delegation_agent.client", "WARNING") as logs:
            wait = asyncio.create_task(self.jobs.wait(job))
            await eventually(lambda: len(requests["watch"]) == 2)
        start_now(job)

        self.assertIn("410", logs.output[0])
        self.assertEqual(await asyncio.wait_for(wait, PATIENCE_SECONDS), "Completed")
        self.assertEqual(len(requests["list"]), 2)

    async def test_a_wait_replaces_a_watch_that_does_not_end(self):
        self.enterContext(mock.patch.object(watch, "WATCH_SECONDS", 1))
        self.enterContext(mock.patch.object(retries, "REQUEST_SECONDS", 2))
        job = await self.submit_for_later("deaf")
        requests = self.record_requests(
            lambda url: url.replace("timeoutSeconds=1", "timeoutSeconds=600&labelSelector=matches-nothing")
        )
        wait = asyncio.create_task(self.jobs.wait(job))
        await eventually(lambda: requests["watch"])

        start_now(job)

        self.assertEqual(await asyncio.wait_for(wait, PATIENCE_SECONDS), "Completed")

    async def test_a_wait_ends_without_the_permission_to_watch(self):
        job = await self.submit_for_later("unwatched")
        requests = self.record_requests()

        async with watch_forbidden():
            wait = asyncio.create_task(self.jobs.wait(job))
            await eventually(lambda: requests["watch"])
            start_now(job)

            self.assertEqual(await asyncio.wait_for(wait, PATIENCE_SECONDS), "Completed")

    async def test_waits_continue_through_a_restart_of_the_api_server(self):
        question = await self.ask("restart ask=Pay? size=10000", agent="scripted")
        approval = await self.start_pending_approval(question)
        waits = asyncio.gather(approval, self.jobs.result(question.job))

        await cause("restart-api-server")
        kubectl_as_admin(
            "patch", "delegation", *replies_to(question.job), "--type=merge", '-p{"spec":{"suspend":false}}'
        )

        _, result = await asyncio.wait_for(waits, PATIENCE_SECONDS)
        self.assertEqual(result.count("x"), 10_000)

    async def test_the_refusals_of_a_starting_api_server_are_not_final(self):
        job = await self.jobs.submit("starting", "scripted", "starting now size=10000")
        for resource in ("delegations", "configmaps"):
            errors = [client.ApiException(status) for status in (403, 503, 429)]
            self.replace_responses("GET", resource, errors)

        self.assertEqual((await self.jobs.result(job)).count("x"), 10_000)

    async def test_a_refusal_that_persists_is_raised(self):
        with self.assertRaisesRegex(client.ApiException, "forbidden"):
            await asyncio.wait_for(Delegations(self.api, "default").wait("other"), PATIENCE_SECONDS)

    async def test_a_lost_response_does_not_repeat_a_failed_reply(self):
        question = await self.ask("lost-reply ask=Pay?", agent="scripted")
        other_digest = "f" * len(question.digest)
        self.replace_responses("POST", "delegations", [ConnectionResetError()])

        await self.assert_unsuccessful("QuestionClosed", self.jobs.approve(question.job, other_digest, user=ANNA))

        self.assertEqual(len(replies_to(question.job)), 1)

    async def test_a_wait_replaces_a_silent_connection(self):
        self.enterContext(mock.patch.object(retries, "REQUEST_SECONDS", 2))
        job = await self.jobs.submit("silent", "scripted", "silent now")

        async with silent_connections(1) as jobs, asyncio.timeout(PATIENCE_SECONDS):
            self.assertEqual(await jobs.wait(job), "Completed")

    async def test_the_timeout_of_the_caller_ends_a_silent_request(self):
        async with silent_connections(1) as jobs:
            with self.assertRaises(TimeoutError):
                async with asyncio.timeout(1):
                    await jobs.wait("never-read")


if __name__ == "__main__":
    unittest.main()
