# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Derives the names of jobs and replies, so that a repeated call finds what the first one has created."""

import hashlib
import re


def name_for(key: str) -> str:
    """Returns the name and messageId of a key's job. The hash keeps keys such as A_1 and a-1 apart.

    Don't change this function once it is in use, or old keys would start their work again.
    """
    readable = re.sub(r"[^a-z0-9]+", "-", key.lower())[:40].strip("-")
    return f"{readable or 'job'}-{hashlib.sha256(key.encode()).hexdigest()[:16]}"


def reply_name(job: str, question_number: int, attempt: int) -> str:
    """Returns JOB-reply-N, then JOB-reply-N-2 and so on, as the plugin and the web UI name their replies."""
    if len(job) > 220:
        job = f"{job[:200].rstrip('.-')}-{hashlib.sha256(job.encode()).hexdigest()[:12]}"

    name = f"{job}-reply-{question_number}"
    return name if attempt == 1 else f"{name}-{attempt}"
