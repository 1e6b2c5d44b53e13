# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""A model that responds immediately. It calls read_log as often as its request says, and prints its port."""

import json
import re
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


def next_turn(request: bytes) -> dict[str, Any]:
    calls, size = map(int, re.findall(rb"Read (\d+) logs of (\d+) bytes", request)[-1])
    done = len(re.findall(rb'"role": ?"tool"', request))
    if done == calls:
        return {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "All is well."}}

    function = {"name": "read_log", "arguments": json.dumps({"pod": f"web-{done}", "size": size})}
    call = {"id": uuid.uuid4().hex, "type": "function", "function": function}
    return {"index": 0, "finish_reason": "tool_calls", "message": {"role": "assistant", "tool_calls": [call]}}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        turn = next_turn(self.rfile.read(int(self.headers["Content-Length"])))
        usage = {"prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15}
        body = json.dumps({"id": uuid.uuid4().hex, "model": "m", "choices": [turn], "usage": usage}).encode()

        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_args: Any) -> None:
        pass


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(server.server_port, flush=True)
    server.serve_forever()
