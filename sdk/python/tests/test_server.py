"""Runs services against the weir binary in WEIR_BIN."""

import json
import random
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import shop
from world import HERE, PREVIOUS, WEIR, World, until

from weir.testing import Harness

WEIR_SDK = "protocol: weir"


@pytest.fixture
def w(tmp_path: Path) -> Iterator[World]:
    with World(tmp_path) as world:
        yield world


def get(w: World, key: str) -> Any:
    status, body, _ = w.request("GET", f"/in/shop/item/{key}/get")
    assert status == 200, body
    return json.loads(body)


def test_the_harness_agrees_with_a_server(w: World) -> None:
    w.serve("shop.py")
    w.deploy(WEIR_SDK)
    h, rng = Harness(shop.app).load(w.folder / "module.yaml"), random.Random(99)
    changes = [b'{"add":%d}' % n for n in range(-3, 6)]
    bodies = [*changes, b"", b"t\xc3\xa9", b"\xff", b'{"add":true}', b"{}"]
    handlers = "add add add add get get rename touch emit cheat note nope".split()
    statuses = set()
    for _ in range(400):
        handler, key, body = rng.choice(handlers), rng.choice("ab"), rng.choice(bodies)
        method = rng.choice(["POST", "POST", "POST", "GET", "PUT"])
        body = b"" if method == "GET" else body
        path = f"/in/shop/item/{key}/{handler}?q=a%20b"
        status, text, kind = w.request(method, path, body)
        statuses.add(status)
        call = f"shop/item#{handler}", key, body
        if status == 500:
            with pytest.raises(Exception, match="unlucky|not declared|read-only"):
                h.invoke(*call, method=method)
            continue
        reply = h.invoke(*call, method=method, query="q=a%20b")
        if status >= 400:
            text, kind = json.loads(text)["detail"].encode(), ""
        got = reply.status, reply.body, reply.headers.get("content-type", "")
        assert got == (status, text, kind), (method, path, body)
    assert statuses == {200, 201, 204, 400, 404, 405, 409, 500}
    log = h.invoke("shop/item#get", "log").json()
    assert len(log[5]["items"]) > 20
    until(lambda: get(w, "log") == log)


def test_messages_and_timers_arrive_unchanged(w: World) -> None:
    w.serve("shop.py")
    w.deploy(WEIR_SDK)
    assert w.request("POST", "/in/shop/item/k/relay")[0] == 204
    until(lambda: len(get(w, "k")[5]["items"]) == 3)
    assert sorted(get(w, "k")[5]["items"]) == ["''", "'new'", "{'text': 'a'}"]


def test_reads_store_nothing_and_state_can_be_edited(w: World) -> None:
    w.serve("shop.py")
    w.deploy(WEIR_SDK)
    w.weir("state", "set", "shop/item", "k", "count", "5")
    for method in "GET", "POST":
        assert w.request(method, "/in/shop/item/k/cheat")[0] == 500
    for total in 5, 8:
        _, body, _ = w.request("POST", "/in/shop/item/k/get", Idempotency_Key="same")
        assert json.loads(body)[0] == total
        assert w.request("POST", "/in/shop/item/k/add", b'{"add":1}')[0] == 200
    stream = w.request("GET", "/in/shop/item/k/get", Accept="text/event-stream")
    assert stream[0] == 406
    assert w.request("GET", "/in/shop/item/%FF/get")[0] == 500
    assert w.job()["deadLetters"] == 0


def test_counts_are_exact_if_either_process_is_killed(w: World) -> None:
    records, keys = 1200, 30
    lines = [{"key": n % keys} for n in range(records)]
    for gate in range(3):
        lines[301 * (gate + 1)]["gate"] = gate
        lines[301 * (gate + 1)]["key"] = 0  # so that one gate follows the other
    (w.folder / "data/input/in.jsonl").write_text("\n".join(map(json.dumps, lines)))
    service = w.serve("shop.py")
    w.deploy(
        f"""{WEIR_SDK}
  maxNumBatchRequests: 10
  transport: {{call: 3s}}
---
kind: weir.v1/file
spec: {{id: in, path: data/input/in.jsonl, key: string(value.key), targets: ["shop/item#record"]}}
"""
    )
    for gate, victims in enumerate([[service], [w.server], [service, w.server]]):
        until((w.folder / f"gate-{gate}").exists)
        for process in victims:
            process.kill()
        for process in victims:
            process.start()
    until(lambda: w.job().get("state") == "finished")
    for key in "all", "later", "0", "1", "7":
        want = sum(str(line["key"]) == key for line in lines) or records
        assert w.count("shop/item", key) == want, key
    assert w.job()["deadLetters"] == 0


def records(w: World, count: int, target: str) -> str:
    """Returns an ingress with the numbers from 0, for one key."""
    (w.folder / "data/input/in.jsonl").write_text(
        "".join(f"{n}\n" for n in range(count))
    )
    spec = f"""id: in, path: data/input/in.jsonl, key: '"k"', targets: [{target}]"""
    return f"\n---\nkind: weir.v1/file\nspec: {{{spec}}}"


@pytest.mark.parametrize(
    "server,sdk",
    [(WEIR, WEIR), (WEIR, PREVIOUS), (PREVIOUS, WEIR)],
    ids=["current", "SDK of 0.6.0", "server of 0.6.0"],
)
def test_failures_in_a_batch_lose_nothing(
    tmp_path: Path, server: str, sdk: str
) -> None:
    with World(tmp_path, binary=server) as w:
        w.run(w.port, *w.python(sdk), "-m", "payments")
        w.deploy(WEIR_SDK + records(w, 100, "shop/merchant"))
        until(lambda: w.job().get("state") == "finished")
        assert w.count("shop/merchant", "k") == w.count("shop/total", "all") == 95
        assert w.job()["deadLetters"] == 5
        calls = (tmp_path / "calls").read_text().split()
        assert len(set(calls)) == 95
        assert (len(calls) == 95) == (server == sdk)


def test_a_message_keeps_its_id_after_a_crash(w: World) -> None:
    python = w.python(WEIR)
    service = w.run(w.port, *python, "-m", "payments")
    describe = f"describe: {' '.join(python)} -B -m weir describe payments:app"
    w.deploy(f"{WEIR_SDK}\n  {describe}" + records(w, 10, "shop/order"))
    until((w.folder / "gate").exists)
    for step in w.server.kill, service.kill, service.start, w.server.start:
        step()
    until(lambda: w.job().get("state") == "finished")
    calls = (w.folder / "calls").read_text().splitlines()
    assert len(calls) > len(set(calls)) == len({c.split()[1] for c in calls}) == 10


@pytest.mark.parametrize("first", ["job", "service"])
def test_a_port_keeps_state_and_timers(w: World, first: str) -> None:
    stock = w.serve("stock_shop.py")
    w.deploy("replies: true")
    assert w.request("POST", "/in/shop/item/k")[0] == 204
    assert w.request("GET", "/in/shop/item/k/get")[0] == 404
    if first == "job":
        w.deploy(WEIR_SDK)
        until(lambda: "must use Weir's SDK" in json.dumps(w.job()))
    stock.kill()
    w.serve("shop.py")
    if first == "service":
        until(lambda: "set protocol: weir" in json.dumps(w.job()))
        w.deploy(WEIR_SDK)
    timers = ["io.statefun.types/string wake", "shop/Change Change(add=1)"]
    *values, cart, _ = get(w, "k")
    assert values == [-(2**40), -7, "thé", 2.5, True]
    assert sorted(cart["items"]) == [*timers, "é"]
    assert w.job()["deadLetters"] == 0


def test_a_project_from_0_5_0_still_runs(tmp_path: Path) -> None:
    with World(tmp_path, dev=HERE / "v050") as w:
        replies = [w.weir("invoke", "example/counter", "k", n) for n in "34"]
        assert replies == ["3\n", "7\n"]
        assert w.weir("consume", "counts", "-n", "2").split()[-2:] == ["k", "7"]


def test_a_new_project_runs_and_reloads(tmp_path: Path) -> None:
    new = [WEIR, "new", "counter", "--lang", "python"]
    subprocess.run(new, cwd=tmp_path, check=True)
    with World(tmp_path, dev=tmp_path / "counter") as w:
        assert w.weir("invoke", "example/counter", "k", "3") == "3\n"
        main = tmp_path / "project/main.py"
        main.write_text(main.read_text().replace("return total", "return -total"))
        until(lambda: w.weir("invoke", "example/counter", "k", "0") == "-3\n")
        w.weir("produce", "clicks", "k", "4")
        until(lambda: w.weir("invoke", "example/counter#get", "k") == "7\n")
    copy = tmp_path / "counter/weir-sdk-python/src/weir/_app.py"
    copy.unlink()
    subprocess.run([WEIR, "sdk", "update", "counter"], cwd=tmp_path, check=True)
    assert copy.exists()


def test_the_app_can_be_mounted_in_fastapi(w: World) -> None:
    program = f"""import sys; sys.path.insert(0, {str(HERE)!r})
import fastapi, shop, uvicorn
api = fastapi.FastAPI()
api.mount("/weir", shop.app)
uvicorn.run(api, port={w.port})"""
    w.run(w.port, sys.executable, "-c", program)
    w.deploy(WEIR_SDK, path="/weir/")
    assert w.request("POST", "/in/shop/item/k/add", b'{"add":1}')[:2] == (200, b"3")
