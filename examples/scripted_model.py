# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A model that follows a script and needs no API key, and the shop that the agents' tools call.

README.md has the script.

    POST /v1/chat/completions   the model
    POST /orders/ID/EVENT       counts an event: a tool reports "shipped" or "refunded", and a user "released"
    GET  /orders/ID             the ledger: how often each event has happened; the model counts "asked", "responded"
                                and "throttled"
"""

import contextlib
import json
import os
import re
import socket
import threading
import time
import uuid
from collections import Counter, defaultdict
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Ledger:
    """Counts the events of each order."""

    def __init__(self):
        self._orders = defaultdict(Counter)
        self._changed = threading.Condition()

    def count(self, order, event):
        with self._changed:
            self._orders[order][event] += 1
            self._changed.notify_all()

    def events(self, order):
        with self._changed:
            return self._orders[order].copy()

    def wait_for(self, order, event):
        with self._changed:
            self._changed.wait_for(lambda: self._orders[order][event])


ledger = Ledger()


@dataclass
class Turn:
    """What the model thinks and says, and the tool that it calls for an order."""

    text: str = ""
    thoughts: str = ""
    tool: str = ""
    order: str = ""
    seconds_per_chunk: float = 0


@dataclass
class HTTPError(Exception):
    status: int
    message: str
    type: str = "invalid_request_error"


def next_turn(messages):
    earlier, request, later = split_at_request(messages)
    text = text_of(request)
    order = order_in(text)

    tool_results = [m for m in later if m["role"] == "tool"]
    if order and says(text, "in a loop"):
        ledger.count(order, "asked")
        return Turn(tool="ship", order=order)
    if len(tool_results) == 1 and says(text, "ship and refund"):
        return Turn("It has shipped late, so a refund is due.", tool="refund", order=order)
    if tool_results:
        return report_tool_result(text, order, text_of(tool_results[-1:]))

    if order:
        ledger.count(order, "asked")
        if says(text, "slowly"):
            time.sleep(35)
        if says(text, "when released"):
            ledger.wait_for(order, "released")
        ledger.count(order, "responded")

        if says(text, "pretend to ship"):
            return Turn(f"Order {order} is shipped.")
        if says(text, "ship"):
            return Turn("Let me ship it.", tool="ship", order=order)
        if says(text, "refund"):
            return Turn(tool="refund", order=order)

    if says(text, "fail"):
        raise HTTPError(400, "The quota is exhausted.")
    if says(text, "think"):
        return Turn("It is 42.", thoughts="Six times seven should do.")
    if says(text, "count to 50"):
        return Turn(" ".join(str(n) for n in range(1, 51)), seconds_per_chunk=0.2)
    if says(text, "which file"):
        name = find(r"([\w-]+\.(?:csv|txt))\b", compact_json(request))
        return Turn(f"The file is {name or 'without a name'}.")
    if says(text, "which order"):
        first_order = order_in(text_of(m for m in earlier if m["role"] == "user"))
        return Turn(f"It was order {first_order or 'unknown'}.")
    return Turn("Hello from the shop.")


def report_tool_result(text, order, result):
    has_recovered = says(text, "then throttle once") and ledger.events(order)["throttled"]
    if says(text, "then throttle") and not has_recovered:
        ledger.count(order, "throttled")
        raise HTTPError(429, "Rate limit reached.", "rate_limit_error")

    # ADK for Python wraps the tool's JSON in a JSON string.
    state = find(r'"state": ?"(\w+)"', result.replace("\\", ""))
    return Turn(f"Order {order} is {state}." if state else f"The tool didn't run: {result}")


def split_at_request(messages):
    """Returns the messages before, of and after the latest request. A framework may send a message for each part."""
    end = len(messages)
    while end > 0 and messages[end - 1]["role"] != "user":
        end -= 1

    begin = end
    while begin > 0 and messages[begin - 1]["role"] == "user":
        begin -= 1

    return messages[:begin], messages[begin:end], messages[end:]


def text_of(messages):
    texts = []
    for message in messages:
        content = message.get("content") or ""
        texts += [content] if isinstance(content, str) else [part.get("text") or "" for part in content]
    return "\n".join(texts)


def find(pattern, text):
    match = re.search(pattern, text, re.IGNORECASE)
    return match[1] if match else ""


def says(text, words):
    return bool(find(rf"\b({words})\b", text))


def order_in(text):
    return find(r"\border ([\w-]*\d[\w-]*)", text)


def compact_json(value):
    return json.dumps(value, separators=(",", ":"))


def tool_call(turn):
    function = {"name": turn.tool, "arguments": compact_json({"order": turn.order})}
    return {"index": 0, "id": f"call_{uuid.uuid4().hex[:8]}", "type": "function", "function": function}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        with contextlib.suppress(ConnectionError):  # an agent hangs up when it is killed, or its task is canceled
            super().handle()

    def log_request(self, *_):
        """Logs nothing, because the model runs in the background of the user's terminal."""

    def route(self):
        try:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if self.path == "/v1/chat/completions":
                self.serve_model(json.loads(body))
            else:
                self.serve_shop()
        except HTTPError as error:
            self.respond(error.status, {"error": {"type": error.type, "message": error.message}})
        except (KeyError, TypeError, ValueError) as error:
            self.respond(400, {"error": {"message": f"The request is malformed: {error!r}"}})

    do_GET = do_POST = route

    def serve_shop(self):
        match = re.fullmatch(r"/orders/([^/]+)(?:/(\w+))?", self.path)
        if not match:
            raise HTTPError(404, f"{self.path} doesn't exist")

        order, event = match.groups()
        if event and self.command == "POST":
            ledger.count(order, event)
            if says(order, "timeout"):
                raise HTTPError(504, "The shop has timed out.")
        self.respond(200, ledger.events(order))

    def serve_model(self, request):
        turn = next_turn(request["messages"])
        opening = {"role": "assistant"} | ({"reasoning_content": turn.thoughts} if turn.thoughts else {})
        calls = {"tool_calls": [tool_call(turn)]} if turn.tool else {}
        finish = {"index": 0, "finish_reason": "tool_calls" if turn.tool else "stop"}
        usage = {"prompt_tokens": 0, "completion_tokens": 0, "total_tokens": 0}
        envelope = {"id": str(uuid.uuid4()), "model": request.get("model"), "created": 0, "usage": usage}

        if not request.get("stream"):
            message = {**opening, "content": turn.text or None, **calls}
            self.respond(200, {**envelope, "object": "chat.completion", "choices": [{**finish, "message": message}]})
            return

        words = [{"content": word} for word in re.split(r"(?<= )", turn.text) if word]
        choices = [{"index": 0, "delta": delta} for delta in [opening, *words, calls]] + [{**finish, "delta": {}}]
        chunks = [{**envelope, "object": "chat.completion.chunk", "choices": [choice]} for choice in choices]
        self.stream(chunks, turn.seconds_per_chunk)

    def respond(self, status, value):
        body = f"{compact_json(value)}\n".encode()
        self.begin_response(status, "application/json", len(body))
        self.wfile.write(body)

    def stream(self, chunks, seconds_per_chunk):
        events = [f"data: {data}\n\n".encode() for data in [*map(compact_json, chunks), "[DONE]"]]
        self.begin_response(200, "text/event-stream", sum(map(len, events)))
        for event in events:
            time.sleep(seconds_per_chunk)
            self.wfile.write(event)

    def begin_response(self, status, content_type, length):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(length))
        self.end_headers()


class Server(ThreadingHTTPServer):
    request_queue_size = socket.SOMAXCONN  # the default of 5 drops connections when many jobs start at once


if __name__ == "__main__":
    host = os.environ.get("HOST", "127.0.0.1")
    with Server((host, int(os.environ.get("PORT", "8100"))), Handler) as server:
        url = f"http://{host}:{server.server_port}"
        print(f"export OPENAI_BASE_URL={url}/v1 SHOP_URL={url}", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            server.serve_forever()
