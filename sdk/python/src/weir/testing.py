"""Runs an App in a test, with a manual clock and no server."""

import asyncio
import atexit
import functools
import json
import os
import re
import subprocess
import uuid
import warnings
from collections import deque
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from weir import _batch, _codec, _wire
from weir._app import App
from weir._context import EPOCH, Address, Context
from weir._errors import terminal_of
from weir._state import MILLISECOND, Value
from weir._wire import field, fields, integer

__all__ = ["Harness", "Message", "Record", "Reply"]

_NOT_AWAITED = "coroutine .* was never awaited"
_MAX_MESSAGES = 100_000  # in one step, so that a cycle fails instead of hanging
_MAX_KEY_BYTES, _MAX_HTTP_KEY_BYTES = 32256, 4096


@dataclass(frozen=True)
class Reply:
    """A response. That of a terminal error has only the error's text as its body."""

    status: int
    body: bytes
    headers: Mapping[str, str]

    def text(self) -> str:
        return self.body.decode()

    def json(self) -> Any:
        return json.loads(self.body)


@dataclass(frozen=True)
class Record:
    """An egress record. Its value is None for a tombstone."""

    key: str
    value: bytes | None
    topic: str = ""  # if the handler has set one

    def json(self) -> Any:
        return json.loads(self.value or b"null")


@dataclass(frozen=True)
class Message:
    target: str
    key: str
    value: bytes
    value_type: str = "weir/bytes"
    sender: Address | None = None


@functools.cache
def _event_loop() -> tuple[ThreadPoolExecutor, asyncio.AbstractEventLoop]:
    """Returns one loop for all tests, on its own thread, so async tests work too."""
    loop = asyncio.new_event_loop()
    atexit.register(loop.close)
    return ThreadPoolExecutor(1), loop


def _run(app: App, batch: _batch.Batch) -> None:
    """Fails if a handler forgets an await, of which Python only warns."""
    thread, loop = _event_loop()
    with warnings.catch_warnings(record=True) as caught:
        warnings.filterwarnings("always", _NOT_AWAITED, RuntimeWarning)
        thread.submit(loop.run_until_complete, app._run(batch)).result()
    for w in caught:
        if re.match(_NOT_AWAITED, str(w.message)):
            raise RuntimeError(f"{w.message} ({w.filename}:{w.lineno})")
        warnings.warn_explicit(w.message, w.category, w.filename, w.lineno)


def _message(target: str, key: str, value: object, value_type: str) -> Message:
    kind = value_type or _codec.BYTES.decode()
    return Message(target, key, _codec.encode(value, kind.encode()), kind)


class Harness:
    """Each step delivers all resulting messages, and raises a handler's exception.

    `config` overrides that of module.yaml. Messages to the functions in `external`,
    such as workflows, are collected in `sent`.
    """

    def __init__(
        self,
        app: App,
        *,
        config: Mapping[str, str] | None = None,
        external: Collection[str] = (),
    ) -> None:
        self.now = datetime(2030, 1, 1, tzinfo=UTC)
        self.config = dict(config or {})
        for name, setting in self.config.items():
            if not isinstance(setting, str):
                raise TypeError(f"config {name!r}: settings are text, so write a str")
        self.sent: list[Message] = []
        self._app, self._external = app, external
        self._job: dict[str, Any] = {}
        self._states: dict[Address, dict[bytes, tuple[bytes, int]]] = {}
        self._records: dict[str, list[Record]] = {}
        self._queue: deque[Message] = deque()
        self._timers: dict[object, tuple[datetime, Message]] = {}

    def load(self, path: str | os.PathLike[str] = "module.yaml") -> Harness:
        """Takes the config and the egresses of a job, and returns the harness.

        The command weir reads the file, so it must be on the PATH or in WEIR_BIN.
        """
        weir = os.environ.get("WEIR_BIN") or "weir"
        command = [weir, "test-inputs", "--job", "--", os.fspath(path)]
        try:
            done = subprocess.run(command, capture_output=True, text=True, check=False)
        except FileNotFoundError:
            raise RuntimeError("put weir on the PATH, or set WEIR_BIN") from None
        if done.returncode:
            raise ValueError(f"cannot load {path}: {done.stderr.strip()}")
        self._job, self._path = json.loads(done.stdout), os.fspath(path)
        return self

    def invoke(
        self,
        target: str,
        key: str,
        value: object = None,
        *,
        method: str = "POST",
        query: str = "",
        value_type: str = "",
    ) -> Reply:
        """Sends an HTTP request. A terminal error becomes the reply's status."""
        flags = _batch.AWAITS_REPLY | _batch.PUBLIC
        route = field(_batch.QUERY, query.encode())
        if method in ("GET", "HEAD"):
            flags |= _batch.READ_ONLY
        elif method != "POST":
            route += field(_batch.METHOD, method.encode())
        message = _message(target, key, value, value_type)
        try:
            reply = self._call(message, route + integer(_batch.FLAGS, flags))
        except Exception as error:
            if not (terminal := terminal_of(error)):
                raise
            return Reply(terminal.status, terminal.text.encode(), {})
        self._drain()
        return reply

    def send(
        self, target: str, key: str, value: object = None, *, value_type: str = ""
    ) -> None:
        """Delivers a message, as an ingress does with a record."""
        self._queue.append(_message(target, key, value, value_type))
        self._drain()

    def advance(self, duration: timedelta) -> None:
        """Moves the clock, and fires each timer at its own time."""
        if duration < timedelta(0):
            raise ValueError("the clock cannot go back")
        end = self.now + duration
        while self._timers:
            token = min(self._timers, key=lambda t: self._timers[t][0])
            if self._timers[token][0] > end:
                break
            self.now, message = self._timers.pop(token)
            self._queue.append(message)
            self._drain()
        self.now = end

    def records(self, egress: str) -> list[Record]:
        """Returns all records that were written to an egress."""
        self._check_egress(egress)
        return list(self._records.get(egress, []))

    def read[T](self, state: Value[T], function: str, key: str) -> T:
        return state.get(Context(self._batch(Address(function, key)), {}, True))

    def write[T](self, state: Value[T], function: str, key: str, value: T) -> None:
        address = Address(function, key)
        batch = self._batch(address, field(3, b""))
        ctx = Context(batch, {}, False)
        state.set(ctx, value)
        ctx._flush()
        self._apply(address, batch.result())

    def _millis(self) -> int:
        return (self.now - EPOCH) // MILLISECOND

    def _batch(self, address: Address, invocation: bytes = b"") -> _batch.Batch:
        request = field(1, _wire.address(*address)) + integer(5, self._millis())
        settings = (self._job.get("config") or {}) | self.config
        pairs = (
            field(1, k.encode()) + field(2, v.encode()) for k, v in settings.items()
        )
        request += field(4, b"".join(field(1, pair) for pair in pairs))
        for name, (value, expires) in self._states.get(address, {}).items():
            if not expires or expires > self._millis():
                expiry = integer(3, expires) if expires else b""
                request += field(2, field(1, name) + field(2, value) + expiry)
        return _batch.Batch(request + invocation)

    def _drain(self) -> None:
        for _ in range(_MAX_MESSAGES):
            if not self._queue:
                return
            message = self._queue.popleft()
            if message.target.partition("#")[0] in self._external:
                self.sent.append(message)
            else:
                self._call(message)
        self._queue.clear()
        raise RuntimeError(f"one step caused {_MAX_MESSAGES} messages; is it a cycle?")

    def _call(self, m: Message, route: bytes = b"") -> Reply:
        limit = _MAX_HTTP_KEY_BYTES if route else _MAX_KEY_BYTES
        if len(_wire.encode_key(m.key)) > limit:
            raise ValueError(f"{m.target}: the key is longer than {limit} bytes")
        function, _, handler = m.target.partition("#")
        route += field(_batch.HANDLER, handler.encode())
        route += field(_batch.ARGUMENT, _wire.typed(m.value_type.encode(), m.value))
        if m.sender:
            route += field(_batch.CALLER, _wire.address(*m.sender))
        address = Address(function, m.key)
        batch = self._batch(address, field(3, route))
        described = self._job.get("described", {})
        if described.get(function, described.get(function.split("/")[0] + "/*", True)):
            batch.ids = uuid.uuid4().bytes
        _run(self._app, batch)
        return self._apply(address, batch.result())

    def _check_egress(self, egress: str) -> None:
        declared = self._job.get("egresses")
        if declared is not None and egress not in declared:
            raise ValueError(f'egress "{egress}" is not declared in {self._path}')

    def _apply(self, address: Address, response: bytes) -> Reply:
        """Applies all effects of a response, or none if one is invalid."""
        reply, steps = Reply(204, b"", {}), []
        for number, data in fields(dict(fields(response))[_batch.RESULT]):
            if number == _batch.REPLY:
                parts = fields(data)
                pairs = (dict(fields(header)) for n, header in parts if n == 3)
                headers = {h[1].decode(): h[2].decode() for h in pairs}
                reply = Reply(dict(parts)[1], dict(parts)[2], headers)
            elif number < _batch.REPLY:
                steps.append(self._stage(address, number, dict(fields(data))))
        for step in steps:
            step()
        return reply

    def _stage(self, at: Address, kind: int, e: dict[int, Any]) -> Callable[[], object]:
        if kind == _batch.MUTATION:
            states = self._states.setdefault(at, {})
            if 3 not in e:
                return lambda: states.pop(e[2], None)
            expires = self._millis() + e[4] if 4 in e else 0
            return lambda: states.update({e[2]: (e[3], expires)})
        if kind == _batch.EGRESS:
            self._check_egress(egress := e[1].decode())
            r = dict(fields(dict(fields(e[3]))[3]))
            record = Record(r[1].decode(), r.get(2), r.get(3, b"").decode())
            return lambda: self._records.setdefault(egress, []).append(record)
        if kind == _batch.SEND:
            message = self._sent(at, e[1], e[2])
            return lambda: self._queue.append(message)
        token = (at, e[11]) if 11 in e else object()
        if 10 in e:
            return lambda: self._timers.pop(token, None)
        timer = self.now + e[1] * MILLISECOND, self._sent(at, e[2], e[3])
        return lambda: self._timers.update({token: timer})

    def _sent(self, sender: Address, to: bytes, argument: bytes) -> Message:
        (target, key), value = _wire.read_address(to), dict(fields(argument))
        function = target.partition("#")[0]
        if function not in self._app._functions and function not in self._external:
            raise LookupError(
                f"send to {function}: the app has no such function; if another module"
                " has it, add it to the harness's external"
            )
        return Message(target, key, value[3], value[1].decode(), sender)
