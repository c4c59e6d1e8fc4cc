"""What a handler can read and do."""

import functools
from collections.abc import Mapping
from dataclasses import dataclass
from dataclasses import field as dataclass_field
from datetime import UTC, datetime, timedelta
from types import MappingProxyType
from typing import Any, NamedTuple
from urllib.parse import parse_qsl

from weir import _batch, _codec, _wire
from weir._state import MILLISECOND, State, declared
from weir._wire import field, integer

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_KAFKA_RECORD = b"type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord"
_MAX_DELAY = timedelta(days=3650)
_MAX_TOKEN_BYTES = 255


class Address(NamedTuple):
    """One key of a function, such as ("shop/item", "tea")."""

    function: str
    key: str


@dataclass(frozen=True)
class Response:
    """A reply with a status or headers. Unlike an error, it keeps the effects."""

    body: object = None
    status: int = 200
    content_type: str | None = None
    headers: Mapping[str, str] = dataclass_field(default_factory=dict)

    def __post_init__(self) -> None:
        if not isinstance(self.status, int) or not 200 <= self.status <= 599:
            raise ValueError(f"response status {self.status!r} is not from 200 to 599")
        if self.status in (204, 304) and self.body is not None:
            raise ValueError(f"a response with status {self.status} has no body")


class _Config(dict[str, str]):
    def __missing__(self, name: str) -> str:
        raise KeyError(f"setting {name!r} is not in the config of the job")


@functools.lru_cache(maxsize=8)
def _config(data: bytes) -> Mapping[str, str]:
    entries = (dict(_wire.fields(entry)) for _, entry in _wire.fields(data))
    return MappingProxyType(_Config({e[1].decode(): e[2].decode() for e in entries}))


def _token(token: str) -> bytes:
    if not 0 < len(token.encode()) <= _MAX_TOKEN_BYTES:
        raise ValueError(f"a token needs 1 to {_MAX_TOKEN_BYTES} bytes")
    return field(11, token.encode())


@dataclass(slots=True)
class _Live:
    """A JSON value that the handler holds, and so may mutate until it ends."""

    value: Any
    stored: bytes | None = None  # what it was read from, or replaces
    snapshot: bytes | None = None  # of the value as it was read
    is_set: bool = False


class Context:
    """One invocation. Its effects apply together if the handler returns."""

    __slots__ = ("_batch", "_ended", "_index", "_invocation", "_live", "_read_only")

    def __init__(
        self, batch: _batch.Batch, invocation: dict[int, Any], read_only: bool
    ) -> None:
        self._batch, self._invocation, self._read_only = batch, invocation, read_only
        self._live: dict[State, _Live] = {}
        self._index, self._ended = batch.at, False

    @property
    def function(self) -> str:
        """The function's type, without the handler's name."""
        return self._batch.function

    @property
    def key(self) -> str:
        return self._batch.key

    @property
    def id(self) -> str:
        """32 hex digits that are the same whenever this message is delivered again."""
        start = self._index * _batch.ID_BYTES
        if len(self._batch.ids) <= start:
            raise RuntimeError(
                "ctx.id needs Weir 0.7.0 or later, and the field describe on the"
                " endpoint in module.yaml"
            )
        return self._batch.ids[start : start + _batch.ID_BYTES].hex()

    @property
    def now(self) -> datetime:
        """The time of the call in UTC. In a test, it follows the harness's clock."""
        return EPOCH + self._batch.now * MILLISECOND

    @property
    def config(self) -> Mapping[str, str]:
        """The job's config. Its secrets never leave Weir."""
        return _config(self._batch.config)

    @property
    def sender(self) -> Address | None:
        """The function that sent the message or set the timer."""
        caller = self._invocation.get(_batch.CALLER)
        return Address(*_wire.read_address(caller)) if caller else None

    @property
    def value_type(self) -> str:
        """The type that the sender has named, or "weir/bytes"."""
        name: bytes = dict(_wire.fields(self._invocation[_batch.ARGUMENT]))[1]
        return name.decode(errors="replace")

    @property
    def method(self) -> str | None:
        """The method of a request, with GET for HEAD, or None for a message."""
        flags = self._invocation.get(_batch.FLAGS, 0)
        if not flags & _batch.AWAITS_REPLY:
            return None
        method: bytes = self._invocation.get(_batch.METHOD, b"POST")
        return "GET" if flags & _batch.READ_ONLY else method.decode()

    def query(self, name: str) -> str | None:
        """Returns the first value of a request's query parameter."""
        text = self._invocation.get(_batch.QUERY, b"").decode(errors="replace")
        pairs = parse_qsl(text, keep_blank_values=True)
        return next((value for key, value in pairs if key == name), None)

    def send(
        self, target: str, key: str, value: object = None, *, value_type: str = ""
    ) -> None:
        """Sends a message to "namespace/name" or "namespace/name#handler"."""
        to, argument = self._message(target, key, value, value_type)
        self._add(_batch.SEND, field(1, to) + field(2, argument))

    def send_after(
        self,
        delay: timedelta,
        target: str,
        key: str,
        value: object = None,
        *,
        token: str | None = None,
        value_type: str = "",
    ) -> None:
        """Sets a timer, which replaces this key's pending timer with the same token."""
        if not isinstance(delay, timedelta) or delay > _MAX_DELAY:
            raise ValueError("the delay must be a timedelta of at most 10 years")
        to, argument = self._message(target, key, value, value_type)
        timer = integer(1, max(delay // MILLISECOND, 1))
        timer += field(2, to) + field(3, argument)
        self._add(_batch.DELAYED, timer if token is None else timer + _token(token))

    def cancel(self, token: str) -> None:
        """Cancels this key's timer with the token, unless it has fired."""
        self._add(_batch.DELAYED, integer(10, 1) + _token(token))

    def emit(self, egress: str, key: str, value: object, *, topic: str = "") -> None:
        """Writes a record to an egress. None is a tombstone, and "" is no key."""
        record = field(1, _wire.encode_key(key))
        record += integer(4, 1) if value is None else field(2, _codec.encode(value))
        if topic:
            record += field(3, topic.encode())
        argument = field(3, _wire.typed(_KAFKA_RECORD, record))
        self._add(_batch.EGRESS, field(1, egress.encode()) + argument)

    def _message(
        self, target: str, key: str, value: object, kind: str
    ) -> tuple[bytes, bytes]:
        if key == "":
            raise ValueError(f"send to {target}: the key is empty")
        type_name = kind.encode() or _codec.BYTES
        if receiver := self._batch.receivers.get(target.removesuffix("#")):
            argument = _wire.typed(*receiver.encode(value, type_name))
        else:
            argument = _wire.typed(type_name, _codec.encode(value, type_name))
        return _wire.address(target, key), argument

    def _add(self, number: int, effect: bytes) -> None:
        self._check(write=True)
        self._batch.effects.append(field(number, effect))

    def _check(self, state: State | None = None, *, write: bool) -> None:
        if self._ended:
            raise RuntimeError(
                "ctx was used after its handler ended; await the work in the handler,"
                " or continue it with ctx.send"
            )
        if write and self._read_only:
            raise RuntimeError("a read-only handler cannot change state or send")
        if state and state is not declared(self.function, state.name):
            raise RuntimeError(f"this {state.label} is not the one of {self.function}")
        if state and (types := self._batch.described) and state not in types.aliases:
            raise RuntimeError(
                f"{state.label} is missing from the deployed types; declare it when the"
                " application is imported"
            )

    def _has(self, state: State) -> bool:
        self._check(state, write=False)
        if state.name in self._batch.stored:
            return True
        return state in self._live and self._changed(state, self._live[state])

    def _changed(self, state: State, live: _Live) -> bool:
        if live.is_set or state.codec.dump(live.value) != live.snapshot:
            return True
        # The dump hides some changes, such as that of a private attribute. A new field
        # with a default_factory counts too, so that it gets one lasting value.
        data = live.stored or state.default or b""
        return not self._read_only and not state.reads_as(data, live.value)

    def _get(self, state: State) -> Any:
        self._check(state, write=False)
        if state in self._live:
            return self._live[state].value
        stored = None
        if entry := self._batch.stored.get(state.name):
            state.check_type(entry[0])
            stored = entry[1]
        data = state.default if stored is None else stored
        value = None if data is None else state.decode(data)
        if state.is_json and value is not None:
            self._live[state] = _Live(value, stored, state.codec.dump(value))
        return value

    def _set(self, state: State, value: Any) -> None:
        if value is None and state.default is None:
            return self._clear(state)
        self._check(state, write=True)
        if entry := self._batch.stored.get(state.name):
            state.check_type(entry[0])
        if state.is_json:
            live = self._live.setdefault(
                state, _Live(value, entry[1] if entry else None)
            )
            live.value, live.is_set = value, True
        else:
            self._store(state, value)

    def _store(self, state: State, value: Any) -> None:
        self._batch.stored[state.name] = state.type, state.encode(value)
        self._batch.written[state.name] = state

    def _clear(self, state: State) -> None:
        self._check(state, write=True)
        self._live.pop(state, None)
        self._batch.stored.pop(state.name, None)
        self._batch.written[state.name] = state

    def _flush(self) -> None:
        """Stores the JSON values that the handler has set or mutated."""
        for state, live in self._live.items():
            if not self._changed(state, live):
                continue
            if self._read_only:
                raise RuntimeError(f"a read-only handler has changed {state.label}")
            if live.stored is not None:
                self._batch.check_fields(state, live.stored, live.snapshot)
            self._store(state, live.value)
