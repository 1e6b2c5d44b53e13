# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""How the package reads a call's result or exception."""

import enum
import json
from pathlib import Path
from types import SimpleNamespace

import grpc
import pydantic
import pytest
from bank import status_error

from delegation_agent.lost_answers import is_lost_answer
from delegation_agent.outcomes import shows_failure

# The operator's tests read the same file.
CASES = json.loads((Path(__file__).parents[3] / "internal/expect/testdata/call-outcomes.json").read_text())


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_a_result_has_failed_if_the_operator_says_so(case):
    assert shows_failure(case["response"]) == case["failed"]


def test_a_result_is_read_as_the_json_that_is_reported():
    class Status(enum.Enum):
        DECLINED = "declined"

    class Receipt(pydantic.BaseModel):
        status: Status

    assert shows_failure({"status": Status.DECLINED})
    assert shows_failure(Receipt(status=Status.DECLINED))


def error_with(**attributes):
    return type("ApiError", (Exception,), attributes)()


@pytest.mark.parametrize(
    ("error", "is_lost"),
    [
        (status_error(500), True),
        (status_error(524), True),
        (status_error(429), False),
        (error_with(status=503), True),
        (error_with(http_status=503), True),
        (error_with(response={"ResponseMetadata": {"HTTPStatusCode": 503}}), True),
        (error_with(response=SimpleNamespace(status_code=409), code="conflict"), False),
        (error_with(status=["unhashable"]), False),
    ],
)
def test_any_5xx_is_a_lost_answer(error, is_lost):
    assert is_lost_answer(error) == is_lost


@pytest.mark.parametrize(("code", "is_lost"), [("DEADLINE_EXCEEDED", True), ("NOT_FOUND", False)])
def test_grpcs_deadline_is_a_lost_answer(code, is_lost):
    assert is_lost_answer(grpc.aio.AioRpcError(grpc.StatusCode[code], None, None)) == is_lost
