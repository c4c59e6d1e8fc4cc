"""One result for each message of a batch, without a server."""

import asyncio
import threading
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

import weir
from weir import _batch, _state
from weir._wire import address, field, fields, integer, read_typed, record, typed
from weir.testing import Harness

MINUTE = 60_000


@pytest.fixture(autouse=True)
def no_declarations(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_state, "_declared", {})


def request(*values: int, key: str = "k", left: int | None = MINUTE) -> bytes:
    """`left` is the time until the deadline, or None for a request from 0.6.0."""
    batch = field(1, address("t/f", key))
    for n in values:
        batch += field(3, field(2, typed(b"weir/bytes", b"%d" % n)))
    if left is not None:
        batch += integer(6, _batch.CAN_SPLIT) + integer(7, MINUTE)
        batch += integer(5, int(time.time() * 1000) + left - MINUTE)
    return field(_batch.REQUEST, batch)


def result(response: tuple[Any, ...]) -> list[tuple[int, Any]]:
    assert response[0] == 200, response
    return fields(dict(fields(response[1]))[_batch.RESULT])


def call(app: weir.App, body: bytes) -> list[tuple[int, Any]]:
    return result(asyncio.run(app._respond(body)))


def payments(is_async: bool) -> tuple[weir.App, list[int]]:
    """Returns an app that fails for 0 after it has changed everything, and its calls."""
    app, calls = weir.App(), list[int]()
    seen = weir.value("seen", list[int], default=[])
    last = weir.value("last", int)
    other = weir.value("other", int, ttl=timedelta(hours=1))

    def pay(ctx: weir.Context, n: int) -> None:
        calls.append(n)
        seen.get(ctx).append(n)
        last.set(ctx, n)
        ctx.send("t/g", "k", n)
        if n == 0:
            other.set(ctx, 1)
            seen.clear(ctx)
            raise weir.TerminalError(402, "declined")

    async def pay_async(ctx: weir.Context, n: int) -> None:
        pay(ctx, n)

    app.handle("t/f")(pay_async if is_async else pay)
    return app, calls


@pytest.mark.parametrize("is_async", [False, True])
def test_a_failure_undoes_only_its_own_message(is_async: bool) -> None:
    app, calls = payments(is_async)
    got = call(app, request(1, 2, 0, 3))
    assert calls == [1, 2, 0]
    assert dict(got)[_batch.DONE] == 2 and b"declined" in dict(got)[_batch.FAILURE]
    assert [data for n, data in got if n == _batch.CAUSE] == [0, 1]
    effects = [f for f in got if f[0] < _batch.REPLY]
    assert effects == [f for f in call(app, request(1, 2)) if f[0] < _batch.REPLY]
    assert [n for n, _ in call(app, request(0, 1))] == [_batch.FAILURE, _batch.DONE]


def test_a_server_that_cannot_split_gets_one_result() -> None:
    app, _ = payments(True)
    assert [n for n, _ in call(app, request(1, 0, left=None))] == [_batch.FAILURE]
    numbers = {n for n, _ in call(app, request(1, 2, left=None))}
    assert numbers == {_batch.MUTATION, _batch.SEND}


def test_an_expired_request_starts_nothing() -> None:
    app, calls = payments(False)
    got = dict(call(app, request(1, left=-1)))
    assert got.keys() == {_batch.DONE, _batch.CLOCK}
    assert got[_batch.DONE] == 0 and not calls
    batch = dict(fields(request(1, left=-1)))[_batch.REQUEST]
    call(app, field(_batch.REQUEST, batch + integer(8, MINUTE)))  # this clock is ahead
    assert calls == [1]


@pytest.mark.parametrize("name", [0, 1, 127, 128, 300])
@pytest.mark.parametrize("size", [0, 1, 110, 127, 128, 129, 255, 256, 20000])
def test_the_parser_s_shortcuts_agree_with_it(name: int, size: int) -> None:
    value = b"t" * name, b"\x1a" * size
    assert read_typed(typed(*value)) == value
    for data in field(2, value[1]), field(2, value[1]) + integer(3, name):
        assert record(data) == dict(fields(data))


def test_no_message_starts_after_half_the_time(monkeypatch: pytest.MonkeyPatch) -> None:
    app, spent = weir.App(), list[float]()
    monkeypatch.setattr("weir._app.monotonic", lambda: time.monotonic() + sum(spent))
    app.handle("t/f")(lambda ctx: spent.append(20))
    assert dict(call(app, request(1, 2, 3)))[_batch.DONE] == 2


@pytest.mark.parametrize("cancelled", [False, True])
def test_a_key_runs_one_handler_at_a_time(cancelled: bool) -> None:
    app, calls = weir.App(threads=2), list[int]()
    entered, release = threading.Event(), threading.Event()

    @app.handle("t/f")
    def slow(ctx: weir.Context, n: int) -> None:
        calls.append(n)
        if n == 1:
            entered.set()
            assert release.wait(60)

    async def run() -> None:
        first = asyncio.create_task(app._respond(request(1, 2)))
        await asyncio.to_thread(entered.wait, 60)
        if cancelled:  # as some servers do if the client disconnects
            first.cancel()
            await asyncio.wait([first])
        assert (await app._respond(request(3)))[0] == 503
        assert (await app._respond(request(4, key="other")))[0] == 200
        release.set()
        while (await app._respond(request(5)))[0] == 503:
            await asyncio.sleep(0.001)
        await asyncio.wait([first])

    asyncio.run(run())
    assert calls == [1, 4, 5]


def test_an_async_handler_that_hangs_is_cancelled_after_its_timeout() -> None:
    app, events = weir.App(), list[str]()

    @app.handle("t/f")
    async def hang(ctx: weir.Context, n: int) -> None:
        events.append(f"start {n}")
        try:
            if n == 1:
                await asyncio.Event().wait()
        finally:
            events.append(f"end {n}")

    async def run() -> None:
        first = asyncio.create_task(app._respond(request(1)))
        await asyncio.sleep(0)
        assert (await app._respond(request(2)))[0] == 503
        await asyncio.sleep(0)
        assert not first.done()
        app._running["t/f", "k"]._expires -= MINUTE / 1000
        assert (await app._respond(request(2)))[0] == 503
        assert (await first)[0] == 503
        assert (await app._respond(request(2)))[0] == 200

    asyncio.run(run())
    assert events == ["start 1", "end 1", "start 2", "end 2"]


@pytest.mark.parametrize("describe", ["", ", describe: x"])
def test_the_harness_has_ids_if_a_server_would(tmp_path: Path, describe: str) -> None:
    app = weir.App()
    app.handle("t/f")(lambda ctx: ctx.id)
    (tmp_path / "module.yaml").write_text(f"""kind: weir.v1/job
spec: {{name: t}}
---
kind: io.statefun.endpoints.v2/http
spec: {{functions: t/*, urlPathTemplate: "http://s/", protocol: weir{describe}}}
""")
    h = Harness(app).load(tmp_path / "module.yaml")
    if describe:
        assert h.invoke("t/f", "k").body != h.invoke("t/f", "k").body
    else:
        with pytest.raises(RuntimeError, match="describe"):
            h.invoke("t/f", "k")


def test_each_message_has_its_id_only_after_opting_in() -> None:
    app, ids = weir.App(), list[str]()
    app.handle("t/f")(lambda ctx: ids.append(ctx.id))
    assert b"describe" in dict(call(app, request(1)))[_batch.FAILURE]
    batch = dict(fields(request(1, 2)))[_batch.REQUEST]
    call(app, field(_batch.REQUEST, batch + field(9, b"a" * 16 + b"b" * 16)))
    assert ids == ["61" * 16, "62" * 16]
