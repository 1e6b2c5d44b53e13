# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads what a Delegation's status reports."""

from .errors import Unsuccessful
from .schema import JSON

RESULT_MISSING = "ResultMissing"


def has_ended(delegation: JSON) -> bool:
    return _condition(delegation, "Succeeded").get("status") in ("True", "False")


def has_failed(delegation: JSON) -> bool:
    return _condition(delegation, "Succeeded").get("status") == "False"


def has_completed(job: JSON) -> bool:
    """Reports whether the job's work counts as done. The job may still have failed for its missing result."""
    return phase(job) == "Completed"


def has_failed_for_its_result(job: JSON) -> bool:
    return has_failed(job) and _condition(job, "Succeeded")["reason"] == RESULT_MISSING


def is_marked_as_done(job: JSON) -> bool:
    resolution: JSON = job["status"].get("delivery", {}).get("resolution", {})
    return resolution.get("action") == "Done"


def needs_user(job: JSON) -> bool:
    return is_stalled(job) or phase(job) in ("InputRequired", "AuthRequired", "Unknown")


def is_stalled(job: JSON) -> bool:
    """Reports whether the job can't continue until a user corrects something. An edit may have done that already."""
    stalled = _condition(job, "Stalled")
    is_current = stalled.get("observedGeneration") == job["metadata"].get("generation")
    return stalled.get("status") == "True" and is_current


def phase(delegation: JSON) -> str:
    """Returns "" until the operator has seen the Delegation."""
    return str(delegation.get("status", {}).get("phase", ""))


def explanation(delegation: JSON) -> str:
    """Returns the operator's message about a Delegation that has ended."""
    return str(_condition(delegation, "Succeeded")["message"])


def open_question(job: JSON) -> JSON:
    """Returns an empty object if the job isn't waiting for a reply."""
    if phase(job) != "InputRequired" or job["spec"].get("cancel"):
        return {}

    question: JSON = job["status"].get("questions", [{}])[-1]
    return {} if question.get("reply", {}).get("cancelsTask") else question


def question_number(job: JSON, digest: str) -> int:
    """Returns 0 if the job doesn't list the question. The operator then refuses the reply, and gives the reason."""
    questions = job.get("status", {}).get("questions", [])
    return next((question["number"] for question in questions if question["digest"] == digest), 0)


def require_success(delegation: JSON) -> None:
    condition = _condition(delegation, "Succeeded")
    if condition["status"] != "True":
        preview = delegation["status"].get("result", {}).get("preview", "")
        raise Unsuccessful(delegation["metadata"]["name"], condition["reason"], condition["message"], preview)


def _condition(delegation: JSON, name: str) -> JSON:
    conditions = delegation.get("status", {}).get("conditions", [])
    return next((condition for condition in conditions if condition["type"] == name), {})
