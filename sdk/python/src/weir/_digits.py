"""Gives a Decimal the digits of a JSON number that pydantic has parsed as a float."""

import contextlib
import functools
import math
import re
from collections.abc import Callable
from contextvars import ContextVar
from decimal import Context, Decimal, localcontext
from typing import Any

from pydantic_core import to_json

# A string, which is skipped, or a number.
_TOKEN = re.compile(
    rb'"[^"\\]*(?:\\.[^"\\]*)*"?|(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)', re.DOTALL
)

_Validate = Callable[[bytes], Any]
# Returns the text of a float, or None if it is not from the document.
_Lookup = Callable[[float], bytes | None]
_document: ContextVar[_Document] = ContextVar("document")

# What pydantic calls such a Decimal in an error about a union.
LABEL = "function-before[decimal(), json[decimal]]"


class _Document:
    """The JSON that is being validated."""

    def __init__(self, data: bytes, lookup: _Lookup) -> None:
        self.data, self.lookup = data, lookup

    @functools.cached_property
    def rounded(self) -> set[Decimal]:
        return rounded(self.data)


def keep(data: bytes, validate: _Validate) -> Any:
    """Runs a validator that calls `decimal` before each Decimal."""
    texts = _fractions(data)
    by_value = {float(text): text for text in texts}
    if len(by_value) == len(texts):
        return _run(validate, data, by_value.get)
    order = iter(_order(validate, data, texts))

    def lookup(value: float) -> bytes | None:
        text = next(order, None)
        if value not in by_value:
            return None
        if text is None or float(text) != value:
            raise ValueError("cannot keep the number's digits; send it as a string")
        return text

    return _run(validate, data, lookup)


def nested(value: Any, validate: Callable[[Any], Any]) -> Any:
    """Is `keep` for a field of pydantic's type Json."""
    return keep(value.encode(), validate) if isinstance(value, str) else validate(value)


def decimal(value: Any) -> bytes:
    """Returns the JSON for a Decimal, in which a fraction is a string of its digits."""
    document = _document.get()
    if isinstance(value, Decimal) and value.is_finite() and value in document.rounded:
        raise ValueError(
            "a validator has made this Decimal from a rounded float; return the number"
            " unchanged, or send it as a string"
        )
    text = document.lookup(value) if type(value) is float else None
    return b'"%s"' % text if text else to_json(value)


def rounded(data: bytes) -> set[Decimal]:
    """Returns what floats make of those numbers in a document whose value they change."""
    with localcontext(Context(traps=[])):  # an exponent may be out of range
        pairs = [
            (Decimal(t.decode()), Decimal(repr(float(t)))) for t in _fractions(data)
        ]
    return {short for exact, short in pairs if short != exact}


def _fractions(data: bytes) -> set[bytes]:
    return {t for t in _TOKEN.findall(data) if t and not t.lstrip(b"-").isdigit()}


def _order(validate: _Validate, data: bytes, texts: set[bytes]) -> list[bytes | None]:
    """Returns the numbers that the Decimals take, in the order of validation.

    A float cannot tell 1.5 from 1.50. So this validates a copy of the document in which
    each text has a neighboring float of its own, and discards the result.
    """
    by_value, last = {}, -math.inf
    for text in sorted(texts, key=float):
        last = max(float(text), math.nextafter(last, math.inf))
        by_value[last] = text
    stand_ins = {text: repr(value).encode() for value, text in by_value.items()}
    taken: list[bytes | None] = []

    def record(value: float) -> bytes | None:
        taken.append(by_value.get(value))
        return taken[-1]

    with contextlib.suppress(ValueError):  # the real run reports it
        _run(validate, _TOKEN.sub(lambda t: stand_ins.get(t[0], t[0]), data), record)
    return taken


def _run(validate: _Validate, data: bytes, lookup: _Lookup) -> Any:
    token = _document.set(_Document(data, lookup))
    try:
        return validate(data)
    finally:
        _document.reset(token)
