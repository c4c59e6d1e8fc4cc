"""Records per CPU-second of a JSON counter, on Weir's SDK, StateFun's and 0.6.0.

It counts the server and the service, from the deployment of a job that reads a file
until the job has finished. The variants alternate. It needs Linux.
"""

import os
import statistics
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from world import PREVIOUS, WEIR, Process, World, until

ROUNDS = 3
VARIANTS = "weir", "described", "statefun", "0.6.0"
WORKLOADS = {"few keys": (100_000, 100), "one record per key": (8_000, 8_000)}
INGRESS = """
---
kind: weir.v1/file
spec: {id: in, path: data/input/in.jsonl, key: value.key, targets: [bench/count]}
"""


@dataclass
class Click:
    key: str
    add: int


def weir_app() -> Any:
    import weir

    app, count = weir.App(), weir.value("count", int, default=0)

    @app.handle("bench/count")
    async def add(ctx: weir.Context, click: Click) -> None:
        count.set(ctx, count.get(ctx) + click.add)

    return app


def serve_stock() -> None:
    import statefun as sf
    from v050.service import serve

    functions, click = sf.StatefulFunctions(), sf.make_json_type("bench/Click")

    @functions.bind("bench/count", specs=[sf.ValueSpec("count", sf.LongType)])
    async def add(ctx: sf.Context, message: sf.Message) -> None:
        ctx.storage.count = (ctx.storage.count or 0) + message.as_type(click)["add"]

    serve(functions)


def cpu_seconds(process: Process) -> float:
    stat = (
        Path(f"/proc/{process.child.pid}/stat").read_text().rpartition(")")[2].split()
    )
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")


def measure(variant: str, records: int, keys: int) -> float:
    binary = PREVIOUS if variant == "0.6.0" else WEIR
    protocol = "statefun" if variant == "statefun" else "weir"
    with (
        tempfile.TemporaryDirectory() as folder,
        World(Path(folder), None, binary) as w,
    ):
        lines = (f'{{"key":"{n % keys}","add":1}}\n' for n in range(records))
        (w.folder / "data/input/in.jsonl").write_text("".join(lines))
        command = *w.python(binary), os.path.abspath(__file__)
        both = w.server, w.run(w.port, *command, protocol)
        endpoint = f"protocol: {protocol}"
        if variant == "described":
            endpoint += f"\n  describe: {' '.join(command)} describe"
        before = sum(map(cpu_seconds, both))
        w.deploy(endpoint + INGRESS, "bench")
        until(lambda: w.job("bench")["state"] == "finished")
        used = sum(map(cpu_seconds, both)) - before
        assert w.count("bench/count", "7") == records // keys
        return records / used


def main() -> None:
    for name, size in WORKLOADS.items():
        rates: dict[str, list[int]] = {v: [] for v in VARIANTS}
        for n in range(ROUNDS):
            for variant in sorted(rates, reverse=n % 2 == 1):
                rates[variant].append(round(measure(variant, *size)))
        print(f"RESULT {name}: {rates} records per CPU-second")
        for a, b in ("weir", "statefun"), ("weir", "0.6.0"), ("described", "0.6.0"):
            ratio = statistics.median(rates[a]) / statistics.median(rates[b])
            print(f"RESULT {name}: {a} / {b} = {ratio:.2f}", flush=True)


if __name__ == "__main__":
    commands: dict[str, Callable[[], object]] = {
        "weir": lambda: weir_app().serve(),
        "describe": lambda: print(weir_app()._types.text),
        "statefun": serve_stock,
        "bench.py": main,
    }
    commands[Path(sys.argv[-1]).name]()
