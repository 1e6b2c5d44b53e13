# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Measures the package against the same agent on its plain framework. See docs/contributing/benchmarks.md."""

import argparse
import itertools
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple, dataclass
from pathlib import Path

import httpx

HERE = Path(__file__).parent

# A small job runs several times, so that each sample has at least this many calls.
MIN_CALLS = 50


@dataclass
class Sample:
    cpu: float  # seconds for a job
    duration: float  # seconds for a job
    memory: float  # MiB at the process's peak


@dataclass
class Agent:
    pid: int
    port: int

    def measure(self, calls: int, size: int) -> Sample:
        self.run_job(2, 100)  # loads what the framework imports lazily
        jobs = max(1, MIN_CALLS // calls)

        cpu, start = self.cpu(), time.monotonic()
        for _ in range(jobs):
            self.run_job(calls, size)
        cpu, duration = self.cpu() - cpu, time.monotonic() - start

        peak = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[0]
        return Sample(cpu / jobs, duration / jobs, int(peak) / 1024)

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
        command = [sys.executable, str(HERE / "agent.py"), framework, variant]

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


def compare(framework: str, calls: int, size: int, rounds: int, model_url: str) -> str:
    """Returns a row of the table. The variants alternate, and each sample has a new process."""
    samples: dict[str, list[Sample]] = {"plain": [], "package": []}
    for _, variant in itertools.product(range(rounds), samples):
        with running_agent(framework, variant, model_url) as agent:
            samples[variant].append(agent.measure(calls, size))

    plain, package = (Sample(*map(statistics.median, zip(*map(astuple, s), strict=True))) for s in samples.values())
    cells = [
        f"{framework} | {calls} | {size // 1000} KB",
        f"{plain.cpu:.2f} s | {package.cpu / plain.cpu:.2f}",
        f"{plain.memory:.0f} MiB | {package.memory / plain.memory:.2f}",
        f"{(package.duration - plain.duration) / calls * 1000:.1f} ms",
    ]
    return f"| {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--frameworks", nargs="+", default=["adk", "langgraph"])
    parser.add_argument("--calls", nargs="+", type=int, default=[5, 50, 200])
    parser.add_argument("--sizes", nargs="+", type=int, default=[2_000, 20_000], help="of a result, in bytes")
    parser.add_argument("--rounds", type=int, default=3)
    flags = parser.parse_args()

    print("| framework | calls | result | plain CPU | ratio | plain memory | ratio | added to a call |")
    print("|---|--:|--:|--:|--:|--:|--:|--:|")
    with running_model() as model_url:
        for framework, calls, size in itertools.product(flags.frameworks, flags.calls, flags.sizes):
            print(compare(framework, calls, size, flags.rounds, model_url), flush=True)


if __name__ == "__main__":
    main()
