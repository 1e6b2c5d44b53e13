# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Builds and compares the fields of a Delegation's spec."""

from datetime import UTC, datetime

from .schema import JSON


def agrees(delegation: JSON, spec: JSON, *fields: str) -> bool:
    return all(delegation["spec"].get(field) == spec.get(field) for field in fields)


def window(not_before: datetime | None, not_after: datetime | None) -> dict[str, str]:
    times = {"notBefore": not_before, "notAfter": not_after}
    return {field: _timestamp(time) for field, time in times.items() if time is not None}


def _timestamp(time: datetime) -> str:
    if time.utcoffset() is None:
        raise ValueError(f"{time} has no time zone; add one, such as tzinfo=UTC")
    return time.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def results_parts(jobs: list[str] | None, max_failed: int) -> list[JSON]:
    if jobs is None:
        if max_failed:
            raise ValueError("max_failed applies only to results_of; name the jobs there")
        return []

    reference: JSON = {"delegations": jobs}
    if max_failed:  # a client in Go omits a zero, and the stored message would then differ from this one
        reference["maxFailed"] = max_failed
    return [{"valueFrom": {"resultsOf": reference}}]
