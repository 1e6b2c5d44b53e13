# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The calls that a service makes."""

import asyncio
import contextlib
import itertools
import logging
import uuid
from datetime import datetime

from kubernetes.aio import client

from . import specs, status
from .artifacts import ArtifactReader, require_all_parts
from .errors import ContentMissing, ExpectationNotChecked, KeyInUse, Unsuccessful
from .names import name_for, reply_name
from .questions import Question, read_question
from .resource import Resource
from .retries import request
from .schema import JSON

logger = logging.getLogger(__name__)


class Delegations:
    """The jobs of one namespace. Create it once, because its waits share one watch, which occupies a connection."""

    def __init__(self, api: client.ApiClient, namespace: str) -> None:
        self._authentication = client.AuthenticationV1Api(api)
        self._resource = Resource(api, namespace)
        self._artifacts = ArtifactReader(api, namespace)

    async def submit(
        self,
        key: str,
        agent: str,
        text: str,
        *,
        user: str | None = None,
        request_metadata: JSON | None = None,
        expect: JSON | None = None,
        not_before: datetime | None = None,
        not_after: datetime | None = None,
        results_of: list[str] | None = None,
        max_failed: int = 0,
    ) -> str:
        """Creates the job for the work that key identifies, unless it exists, and returns the job's name.

        A key names the work of one agent. To send one event to two agents, add the agent to the key.

        The job's author is user, or else the service. request_metadata is a JSON object, which the agent gets with the
        job and with each reply. expect is the job's spec.expect, the evidence of its work, such as
        {"tools": [{"name": "refund"}]}. An existing job keeps the expectation that it has.

        The job starts between not_before and not_after, or never. Both need a time zone, and count in whole seconds.
        An existing job keeps its times.

        results_of has the names of up to 500 jobs. The message waits until they have finished, and has their results
        after the text. max_failed is how many of them may have failed. Both are a part of the message, so a repeated
        call needs the same names in the same order. If one of those jobs keeps its results in the bucket, so does this.

        Raises KeyInUse or ExpectationNotChecked, and ValueError for a time without a zone or max_failed alone.
        """
        name = name_for(key)
        window = specs.window(not_before, not_after)
        spec: JSON = {
            "agentRef": {"name": agent},
            "author": await self._author(user),
            "messageId": name,
            "message": {"parts": [{"text": text}, *specs.results_parts(results_of, max_failed)]},
            **window,
        }
        if request_metadata:
            spec["requestMetadata"] = request_metadata
        if expect is not None:
            spec["expect"] = expect
        if await self._has_results_in_bucket(results_of or []):
            spec["output"] = {"store": "Bucket"}

        job = await self._resource.create_or_get(name, spec, user)
        if not specs.agrees(job, spec, "agentRef", "message", "requestMetadata"):
            raise KeyInUse(f"{name} exists with another agent, message or request metadata")

        if not specs.agrees(job, spec, "notBefore", "notAfter"):
            logger.warning("%s already exists, and keeps its own times", name)

        if expect is not None and not specs.agrees(job, spec, "expect"):
            if status.has_completed(job) and not status.is_marked_as_done(job):
                raise ExpectationNotChecked(f"{name} has completed without this expectation, so check its work")
            logger.warning("%s already exists, and isn't checked against this expectation", name)
        return name

    async def wait(self, job: str) -> str:
        """Waits until a job has ended or needs a user, and returns its phase. Raises Unsuccessful if it is deleted.

        Only Completed is a success. If the work is done but the job has failed because its result couldn't be stored,
        it returns ResultMissing instead, which the plugin also shows as that job's phase.

        It keeps waiting for a job's start time. Any unfinished phase but InputRequired, AuthRequired and Unknown means
        that the job has stalled, as when its agent is missing, or more than max_failed of its results_of have failed.
        """
        found = await self._resource.wait_until(job, lambda d: status.has_ended(d) or status.needs_user(d))
        return status.RESULT_MISSING if status.has_failed_for_its_result(found) else status.phase(found)

    async def result(self, job: str) -> str | None:
        """Waits until a job has ended, and returns its whole main result, or None if the agent returned no text.

        Raises ContentMissing if the work is done but its result isn't available, and Unsuccessful for other failures.
        """
        found = await self._resource.wait_until(job, status.has_ended)
        if status.has_failed_for_its_result(found):
            raise ContentMissing(f"{job}: {status.explanation(found)}")

        status.require_success(found)
        require_all_parts(found["status"])

        result = found["status"].get("result")
        if not result:
            return None
        if result.get("hasOtherTexts"):
            logger.warning("%s has further texts beside its main result; see status.artifacts", job)

        artifacts = {artifact["name"]: artifact for artifact in found["status"]["artifacts"]}
        return await self._artifacts.read(artifacts[result["artifact"]])

    async def questions(self) -> list[Question]:
        """Returns the open questions of all jobs. The field selector needs Kubernetes 1.31."""
        jobs = await self._resource.select("status.phase=InputRequired")
        return await asyncio.gather(*(read_question(job, self._artifacts) for job in jobs if status.open_question(job)))

    async def approve(self, job: str, digest: str, *, user: str) -> None:
        """Approves a question as user. Returns once the agent has accepted the reply, or raises Unsuccessful."""
        await self._reply(job, digest, ["approve"], user)

    async def reject(self, job: str, digest: str, reason: str = "", *, user: str) -> None:
        """Rejects a question as user. Returns once the reply has taken effect, or raises Unsuccessful.

        At an untyped question, such as a bare LangGraph interrupt, the operator cancels the task instead of sending it.
        """
        await self._reply(job, digest, ["reject", reason] if reason else ["reject"], user)

    async def _reply(self, job: str, digest: str, texts: list[str], user: str) -> None:
        asking = await self._resource.get(job)
        spec = {
            "agentRef": asking["spec"]["agentRef"],
            "author": await self._author(user),
            "continues": {"name": job, "digest": digest},
            "messageId": str(uuid.uuid4()),
            "message": {"parts": [{"text": text} for text in texts]},
        }
        reply = await self._create_reply(job, status.question_number(asking, digest), spec, user)

        if not status.has_ended(reply):
            reply = await self._resource.wait_until(reply["metadata"]["name"], status.has_ended, job)
        status.require_success(reply)

        # The job has its own status. Until that is updated too, wait and questions would report the question again.
        with contextlib.suppress(Unsuccessful):  # a deleted job has no question either
            await self._resource.wait_until(job, lambda d: status.open_question(d).get("digest") != digest)

    async def _create_reply(self, job: str, question_number: int, spec: JSON, user: str) -> JSON:
        """Returns the user's reply. A repeated call finds that reply, unless it has ended unaccepted.

        Of different replies to one question, the operator sends only one.
        """
        attempts = itertools.count(1)
        while True:
            name = reply_name(job, question_number, next(attempts))
            reply = await self._resource.create_or_get(name, spec, user)

            is_from_this_call = specs.agrees(reply, spec, "messageId")
            is_repeated = specs.agrees(reply, spec, "author", "continues", "message") and not status.has_failed(reply)
            if is_from_this_call or is_repeated:
                return reply

    async def _has_results_in_bucket(self, jobs: list[str]) -> bool:
        found = await asyncio.gather(*map(self._resource.find, jobs))
        return any(job and job["spec"].get("output", {}).get("store") == "Bucket" for job in found)

    async def _author(self, user: str | None) -> str:
        if user is not None:
            return user

        review = await request(self._authentication.create_self_subject_review, client.V1SelfSubjectReview())
        return str(review.to_dict()["status"]["user_info"]["username"])
