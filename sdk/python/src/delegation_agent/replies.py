# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Reads whether a reply says no. It errs toward no, because the answer only decides whether unchecked code may run."""

import json
import re
from contextlib import suppress
from typing import Any

from a2a.types import Message

from .reports import part_data

_NO = re.compile(r"\W*(no|n|false|cancel|reject(ed)?|declined?|deny|denied)\s*([^\w\s]|$)", re.I | re.M)

# A decision is the whole answer, or is in one of these members. The first ones are the frameworks' envelopes.
_DECISIVE_MEMBER = re.compile(
    r"responses?|result|payload|decisions?|action|status|type|approved?|confirm(ed)?|accept(ed)?", re.I
)


def is_rejection(reply: Message) -> bool:
    return any(_says_no(part_data(part) if part.HasField("data") else part.text) for part in reply.parts)


def _says_no(answer: Any) -> bool:
    match answer:
        case {"resume": dict(by_question)}:
            return any(map(_says_no, by_question.values()))
        case dict():
            return any(_says_no(value) for name, value in answer.items() if _DECISIVE_MEMBER.fullmatch(name))
        case list():
            return any(map(_says_no, answer))
        case str() if answer.lstrip().startswith("{"):  # an ADK workflow parses a text as JSON
            with suppress(ValueError):
                return _says_no(json.loads(answer))
        case str():
            return bool(_NO.match(answer))
    return answer is False
