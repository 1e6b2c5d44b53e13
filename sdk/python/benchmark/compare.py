# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Measures the package against the same agent on its plain framework. See docs/contributing/benchmarks.md."""

import argparse
import itertools
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

HERE = Path(__file__).resolve().parent

# An example's environment has one framework, like a user's. The A2A SDK would also load libraries of the other.
VENVS = HERE.parents[2] / "bin/venvs/examples"

# Each variant runs as many jobs as make this many calls, and at least two.
CALLS_PER_ROW = 200


@dataclass
class Agent:
    pid: int
    port: int
    used_cpu: float = 0  # seconds for all measured jobs
    duration: float = 0

    def measure(self, calls: int, size: int) -> None:
        cpu, start = self.cpu(), time.monotonic()
        self.run_job(calls, size)
        self.duration += time.monotonic() - start
        self.used_cpu += self.cpu() - cpu

    def run_job(self, calls: int, size: int) -> None:
        """Waits for the result, which comes with the task's whole history."""
        parts = [{"text": f"Read {calls} logs of {size} bytes"}]
        message = {"messageId": uuid.uuid4().hex, "role": "ROLE_USER", "parts": parts}
        request = {"jsonrpc": "2.0", "id": 1, "method": "SendMessage", "params": {"message": message}}

        response = CLIENT.post(f"http://127.0.0.1:{self.port}/a2a", json=request)
        if "All is well." not in response.text:
            raise RuntimeError(f"The job has failed: {response.text[:1000]}")

    def cpu(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> float:
        return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[0]) / 1024


CLIENT = httpx.Client(headers={"A2A-Version": "1.0"}, timeout=None, trust_env=False)


@contextmanager
def running_model() -> Iterator[str]:
    with subprocess.Popen([sys.executable, HERE / "model.py"], stdout=subprocess.PIPE, text=True) as model:
        try:
            assert model.stdout
            yield f"http://127.0.0.1:{model.stdout.readline().strip()}/v1"
        finally:
            model.kill()


@contextmanager
def running_agent(framework: str, variant: str, model_url: str) -> Iterator[Agent]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

    with tempfile.TemporaryDirectory() as data, tempfile.TemporaryFile("w+") as log:
        env = os.environ | {"DATA": data, "PORT": str(port), "OPENAI_BASE_URL": model_url, "OPENAI_API_KEY": "none"}
        command = [str(VENVS / f"python-{framework}/bin/python"), str(HERE / "agent.py"), framework, variant]

        with subprocess.Popen(command, env=env, stderr=log) as agent:
            try:
                while not listens(port):
                    if agent.poll() is not None:
                        log.seek(0)
                        raise RuntimeError(f"The agent hasn't started:\n{log.read()}")
                    time.sleep(0.1)
                yield Agent(agent.pid, port)
            finally:
                agent.kill()


def listens(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def compare(framework: str, calls: int, size: int, model_url: str) -> str:
    """Returns a row of the table. The variants alternate, so that both see the same machine."""
    jobs = max(2, CALLS_PER_ROW // calls)

    with (
        running_agent(framework, "plain", model_url) as plain,
        running_agent(framework, "package", model_url) as package,
    ):
        for agent in (plain, package):
            agent.run_job(2, 100)  # loads what the framework imports lazily
        for agent in (plain, package) * jobs:
            agent.measure(calls, size)

        cells = [
            f"{framework} | {calls} | {size // 1000} KB",
            f"{plain.used_cpu / jobs:.2f} s | {package.used_cpu / plain.used_cpu:.2f}",
            f"{plain.peak_mib():.0f} MiB | {package.peak_mib() / plain.peak_mib():.2f}",
            f"{(package.duration - plain.duration) / jobs / calls * 1000:.1f} ms",
        ]
    return f"| {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--frameworks", nargs="+", default=["adk", "langgraph"])
    parser.add_argument("--calls", nargs="+", type=int, default=[5, 50, 200])
    parser.add_argument("--sizes", nargs="+", type=int, default=[2_000, 20_000], help="of a result, in bytes")
    flags = parser.parse_args()

    print("| framework | calls | result | plain CPU | ratio | plain memory | ratio | added to a call |")
    print("|---|--:|--:|--:|--:|--:|--:|--:|")
    with running_model() as model_url:
        for framework, calls, size in itertools.product(flags.frameworks, flags.calls, flags.sizes):
            print(compare(framework, calls, size, model_url), flush=True)


if __name__ == "__main__":
    main()
