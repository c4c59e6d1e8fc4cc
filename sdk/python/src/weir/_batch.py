"""One request from Weir and its result. See docs/internals/remote-protocol.md."""

import asyncio
import math
import time
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from weir import _errors, _state
from weir._wire import field, fields, integer, read_address, read_typed, record, typed

if TYPE_CHECKING:
    from weir._handler import Handler
    from weir._types import Types

REQUEST, RESULT, TYPED_REQUEST = 101, 102, 103
ID_BYTES = 16
_DEFAULT_TIMEOUT = 120_000  # milliseconds; release 0.6.0 does not announce its own

# The capabilities of a server. It skips the fields of a result that it has not announced.
CAN_SPLIT, CAN_LOG = 1, 2

# Fields of an invocation, and the bits of its flags.
CALLER, ARGUMENT, FLAGS, HANDLER, METHOD, QUERY = range(1, 7)
AWAITS_REPLY, PUBLIC, READ_ONLY = 1, 2, 4

# Fields of a result.
MUTATION, SEND, DELAYED, EGRESS, REPLY, FAILURE, IS_READ_ONLY = range(1, 8)
CAUSE, DONE, CLOCK = 8, 9, 10
TYPES, LOG = 11, 13


class Batch:
    """The messages for one key, with its state and the effects so far.

    The result covers the messages before `at`. If the server cannot split a batch, a
    failure voids all of them instead, and the server halves the batch.
    """

    def __init__(self, request: bytes) -> None:
        self.function = self.key = ""
        self.config, self.now = b"", 0
        self.invocations: list[dict[int, Any]] = []
        self.stored: dict[bytes, tuple[bytes, bytes]] = {}  # type and bytes, by name
        self.expiring: list[bytes] = []
        self.written: dict[bytes, _state.State] = {}
        self.effects: list[bytes] = []
        self.notes: list[bytes] = []  # fields that the result has even after a failure
        self.capabilities, self.types = 0, b""
        self.drops: list[bytes] = []  # the encoded losses that deployments accepted
        self.described: Types | None = None  # if Weir has deployed these types
        self.at = 0  # the index of the running message
        self.stop_at = math.inf  # on the monotonic clock; no message starts after it
        self.thread: Future[Any] | None = None  # the latest run of sync handlers
        self.task: asyncio.Task[Any] | None = (
            None  # that runs it, until it is cancelled
        )
        self.ids = b""
        self._before: tuple[dict[bytes, tuple[bytes, bytes]], int, int] | None = None
        timeout = skew = 0
        self.read_only = False
        self.receivers: dict[str, Handler] = {}  # of the application, by target
        for number, data in fields(request):
            if number == 3:
                self.invocations.append(record(data))
            elif number == 2:
                entry = dict(fields(data))
                self.stored[entry[1]] = read_typed(entry[2])
                if 3 in entry:
                    self.expiring.append(entry[1])
            elif number == 1:
                self.function, self.key = read_address(data)
            elif number == 4:
                self.config = data
            elif number == 5:
                self.now = data
            elif number == 6:
                self.capabilities = data
            elif number == 7:
                timeout = data
            elif number == 8:
                skew = data
            elif number == 9:
                self.ids = data
            elif number == 10:
                self.types = data
            elif number == 11:
                self.drops.append(data)
        self.splits = bool(self.capabilities & CAN_SPLIT)
        received = time.monotonic()
        self._expires = received + (timeout or _DEFAULT_TIMEOUT) / 1000
        if self.splits and timeout:
            age = time.time() * 1000 - self.now - skew
            self.stop_at = received + (timeout - age if age > 0 else timeout) / 2000

    def abandon(self) -> None:
        """Ends the batch early, because Weir has made another call for its key.

        The running handler gets its full timeout, and is then cancelled if it is async.
        """
        if self.splits:
            self.stop_at = 0
        if self.task and time.monotonic() >= self._expires:
            self.task.cancel()
            self.task = None

    def advance(self) -> None:
        """Keeps the effects of the running message, and moves on to the next."""
        self.at += 1
        if self.splits and self.at < len(self.invocations):
            effects = self.effects
            if len(effects) > (self._before[2] if self._before else 0):
                effects.append(integer(CAUSE, self.at - 1))
            self._before = self.stored.copy(), len(self.written), len(effects)

    def check_fields(
        self, state: _state.State, stored: bytes, kept: bytes | None
    ) -> None:
        """Is `State.check_fields` with the losses and aliases of the deployment.

        `kept` is the dump of the stored value, if the handler has read it.
        """
        if stored != kept:
            drops = (dict(fields(data)) for data in self.drops)
            accepted = [d[2].decode() for d in drops if d[1] == state.name]
            aliases = self.described.aliases[state] if self.described else ()
            state.check_fields(stored, accepted, aliases)

    def result(self) -> bytes:
        """Returns the response if no message has failed."""
        if not self.invocations:
            return self._declarations()
        if self.splits and self.at < len(self.invocations):
            return self._result(integer(CLOCK, int(time.time() * 1000)))
        return self._result(b"")

    def failure(self, error: BaseException) -> bytes:
        """Undoes the running message, and returns the response."""
        if self._before:
            self.stored, written, effects = self._before
            self.written = dict(list(self.written.items())[:written])
            del self.effects[effects:]
        else:
            self.at, self.stored, self.written, self.effects = 0, {}, {}, []
        terminal = _errors.terminal_of(error)
        text = terminal.text if terminal else _errors.describe(error)
        failure = field(2, text.encode(errors="replace"))
        if terminal:
            failure += integer(1, terminal.status)
            failure += integer(3, isinstance(terminal, _errors.BadInput))
        return self._result(field(FAILURE, failure))

    def _result(self, ending: bytes) -> bytes:
        if self.read_only:
            ending += integer(IS_READ_ONLY, 1)
        elif self.at or not self.splits:
            self._renew()
        for name, state in self.written.items():
            mutation = field(2, name)
            if name in self.stored:
                mutation += b"\x08\x01" + field(3, typed(*self.stored[name]))
                if state.ttl:
                    mutation += integer(4, state.ttl)
            self.effects.append(field(MUTATION, mutation))
        if self.splits:
            ending += integer(DONE, self.at)
        return field(RESULT, b"".join(self.effects + self.notes) + ending)

    def _renew(self) -> None:
        """Rewrites the values that have an idle TTL, or no longer have a TTL."""
        for name in self.stored.keys() - self.written.keys():
            state = _state.declared(self.function, name)
            if state and (state.idle or (not state.ttl and name in self.expiring)):
                self.written[name] = state

    def _declarations(self) -> bytes:
        """Lists the function's states for an operator's edit."""
        specs = b""
        for state in _state.all_declared(self.function):
            mode = 2 if state.idle else 1 if state.ttl else 0
            expiry = field(2, integer(1, mode) + integer(2, state.ttl))
            specs += field(1, field(1, state.name) + expiry + field(3, state.type))
        return field(101, specs) if specs else field(RESULT, b"")
