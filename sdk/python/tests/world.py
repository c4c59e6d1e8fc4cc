"""A real server and its services, on loopback ports from 24000."""

import contextlib
import http.client
import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
WEIR = os.environ.get("WEIR_BIN") or "weir"
# Release 0.6.0. `make test-python-mixed` builds it.
PREVIOUS = os.environ.get("WEIR_PREVIOUS_BIN") or "weir-0.6.0"
JOB = """kind: weir.v1/job
spec: {name: %s, compatibility: 0.6.0, config: {fee: "3"}}
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: %s
  urlPathTemplate: http://127.0.0.1:%d%s
  retry: {attempts: 1}
  %s
"""


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.02)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def free_ports() -> Iterator[int]:
    for port in range(24000, 24500):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            probe.close()
            yield port


class Process:
    def __init__(self, port: int, *command: str, cwd: Path) -> None:
        self.port, self.command, self.cwd = port, command, cwd
        self.start()

    def start(self) -> None:
        env = os.environ | {"PORT": str(self.port), "PYTHONDONTWRITEBYTECODE": "1"}
        self.child = subprocess.Popen(self.command, cwd=self.cwd, env=env)
        until(lambda: self.child.poll() is not None or listens(self.port))
        assert self.child.poll() is None, f"{self.command} has exited"

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class World(contextlib.ExitStack):
    def __init__(
        self, folder: Path, dev: Path | None = None, binary: str = WEIR
    ) -> None:
        """Starts a server, or weir dev with a copy of a project and this Python."""
        super().__init__()
        self.folder, self.ports, self.binary = folder, free_ports(), binary
        self.control, self.port = next(self.ports), next(self.ports)
        (folder / "data/input").mkdir(parents=True)
        verb = ["server"]
        if dev:
            module = shutil.copytree(dev, folder / "project") / "module.yaml"
            text = module.read_text().replace(":8000", f":{self.port}")
            text = text.replace("sh run.sh -m", f"{sys.executable} -B -m")
            module.write_text(text.replace("sh run.sh", f"{sys.executable} main.py"))
            verb = ["dev", "project", "--kafka", f"127.0.0.1:{next(self.ports)}"]
        self.server = self.run(
            self.control,
            *(binary, *verb, "--data", "data"),
            *("--listen", f"127.0.0.1:{self.control}"),
            *("--data-plane", f"127.0.0.1:{next(self.ports)}"),
        )
        until(lambda: self.request("GET", "/readyz")[0] == 200)
        if dev:
            until(lambda: self.job("counter").get("state") == "running")

    def run(self, port: int, *command: str) -> Process:
        process = Process(port, *command, cwd=self.folder)
        self.callback(process.kill)
        return process

    def serve(self, script: str) -> Process:
        return self.run(self.port, sys.executable, str(HERE / script))

    def python(self, binary: str) -> tuple[str, ...]:
        """Returns a command that runs Python with the SDK that a weir binary carries."""
        new = [binary, "new", "sdk", "--lang", "python"]
        subprocess.run(new, cwd=self.folder, check=True, capture_output=True)
        path = f"PYTHONPATH={self.folder}/sdk/weir-sdk-python/src:{HERE}"
        return "env", path, sys.executable

    def weir(self, *args: str) -> str:
        command = [self.binary, "--server", f"http://127.0.0.1:{self.control}", *args]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def deploy(self, more: str, job: str = "shop", path: str = "/statefun") -> None:
        text = JOB % (job, job + "/*", self.port, path, more)
        (self.folder / "module.yaml").write_text(text)
        self.weir("deploy")

    def job(self, name: str = "shop") -> dict[str, Any]:
        view: dict[str, Any] = json.loads(self.request("GET", f"/v1/jobs/{name}")[1])
        return view

    def count(self, function: str, key: str) -> int:
        options = "--committed", "--state", "count"
        return int(self.weir("state", "get", function, key, *options).split()[2])

    def request(
        self, method: str, path: str, body: bytes = b"", **headers: str
    ) -> tuple[int, bytes, str]:
        """Returns the status, the body and the content type."""
        connection = http.client.HTTPConnection("127.0.0.1", self.control, timeout=60)
        with contextlib.closing(connection):
            named = {name.replace("_", "-"): text for name, text in headers.items()}
            connection.request(method, path, body, named)
            response = connection.getresponse()
            kind = response.getheader("content-type", "")
            return response.status, response.read(), kind
