# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Collects what an approver needs to see of a job's open question."""

import logging
from dataclasses import dataclass

from kubernetes.aio import client

from .artifacts import ArtifactReader, require_all_parts
from .errors import ContentMissing
from .schema import JSON
from .status import open_question

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class Question:
    """What an agent has asked, and is waiting for a reply to."""

    job: str
    # Identifies this question, so that a late reply can't approve the job's next one.
    digest: str
    # A summary for lists. It may leave out what an approver has to know.
    preview: str
    # All parts of the question, or None if it is empty, or if a part is unreadable, isn't text or was changed.
    text: str | None
    # The job's requestMetadata, such as a customer's id. The approved tool runs with it, so show it beside the text.
    request_metadata: JSON
    # The job's calls so far, without the one that waits, such as [{"name": "read_logs", "succeeded": 1}].
    tools: list[JSON]
    # The start of what the model said just before it asked, or "". Nothing has checked these words, and the digest
    # doesn't cover them, so show them apart from the text.
    state_message: str


async def read_question(job: JSON, artifacts: ArtifactReader) -> Question:
    name = job["metadata"]["name"]
    question = open_question(job)
    try:
        text = await _read_parts(question, artifacts)
    except (ContentMissing, client.ApiException) as error:  # one such question must not hide the others
        logger.warning("the question of %s is unreadable: %s", name, error)
        text = None

    return Question(
        job=name,
        digest=question["digest"],
        preview=question.get("preview", ""),
        text=text,
        request_metadata=job["spec"].get("requestMetadata", {}),
        tools=job["status"].get("tools", []),
        state_message=job["status"].get("stateMessage", ""),
    )


async def _read_parts(question: JSON, artifacts: ArtifactReader) -> str | None:
    require_all_parts(question)

    parts = [part for part in question.get("artifacts", []) if not _is_metadata(part)]
    return "\n\n".join([part.get("url") or await artifacts.read(part) for part in parts]) or None


def _is_metadata(part: JSON) -> bool:
    return part["name"] == "metadata.json" and "artifactId" not in part
