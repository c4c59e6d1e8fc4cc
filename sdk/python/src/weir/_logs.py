"""Copies the log records of handlers into the result, for `weir logs`."""

import logging
from contextvars import ContextVar

from weir import _batch
from weir._wire import field, integer

# Weir's limits of a line, and of a second. A line counts with a fixed cost.
_MAX_LINE, _MAX_BYTES, _LINE_COST = 8 << 10, 64 << 10, 64
_OVERFLOW = b"log lines dropped: the limit is %d bytes per call" % _MAX_BYTES


class _Call:
    __slots__ = ("batch", "room")

    def __init__(self, batch: _batch.Batch) -> None:
        self.batch, self.room = batch, _MAX_BYTES

    def add(self, level: int, text: bytes, source: bytes) -> None:
        self.room -= len(text) + len(source) + _LINE_COST
        if self.room < 0:
            level, text = logging.WARNING, _OVERFLOW
        weir_level = (min(max(level // 10, 1), 4) - 2) * 4  # from -4 to 8, as in slog
        record = integer(1, self.batch.at) + integer(2, weir_level % 2**64)
        record += field(3, text) + field(4, source)
        self.batch.notes.append(field(_batch.LOG, record))


_call: ContextVar[_Call | None] = ContextVar("call", default=None)


class _Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        call = _call.get()
        if call and call.room >= 0 and record.name != "weir":  # Weir logs the failures
            try:
                text = self.format(record).encode(errors="backslashreplace")
                source = f"{record.filename}:{record.lineno}".encode(errors="replace")
                call.add(record.levelno, text[:_MAX_LINE], source)
            except Exception:
                self.handleError(record)
        # Python prints warnings if no handler is configured. This one must not count.
        fallback = logging.lastResort
        if fallback and record.levelno >= fallback.level and self._is_alone(record):
            fallback.handle(record)

    def _is_alone(self, record: logging.LogRecord) -> bool:
        logger: logging.Logger | None = logging.getLogger(record.name)
        while logger and logger.handlers in ([], [self]):
            logger = logger.parent
        return logger is None


_handler = _Handler()


def collect(batch: _batch.Batch) -> None:
    """Gives the batch the records that the current task and its threads log from now on."""
    if not batch.capabilities & _batch.CAN_LOG:
        _call.set(None)
        return
    # Not on import, because logging.basicConfig does nothing once there is a handler.
    if _handler not in logging.root.handlers:
        logging.root.addHandler(_handler)
    _call.set(_Call(batch))
