# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A payment that goes wrong in the ways that a test lists."""

import httpx

from delegation_agent import idempotency_key

PAY = ("pay", {"order": "17"})
REWORDED = ("pay", {"order": "#17"})
PAID = {"state": "paid"}
ERROR = {"error": "timeout"}


def unmarked(step):
    return step


def status_error(status):
    return httpx.HTTPStatusError("", request=httpx.Request("POST", "http://127.0.0.1"), response=httpx.Response(status))


def payer(*outcomes, mark=unmarked):
    """Returns a tool, and the keys of its runs. It returns, raises or calls each outcome in turn, and then succeeds."""
    keys = []
    remaining = list(outcomes)

    async def pay(order: str = "17"):
        """Pays an order."""
        keys.append(idempotency_key())
        outcome = remaining.pop(0) if remaining else PAID
        if isinstance(outcome, Exception):
            raise outcome
        return (outcome() or PAID) if callable(outcome) else outcome

    return mark(pay), keys
