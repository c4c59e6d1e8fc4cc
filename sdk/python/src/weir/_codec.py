"""Converts between annotated Python values and bytes.

A message or reply is plain text if its JSON form is a string, and otherwise JSON. Only
StateFun's primitive types, which states use, are Protobuf wrappers.
"""

import contextlib
import functools
import math
import re
import struct
import types
from collections.abc import Callable
from typing import Annotated, Any, NewType, Union, get_args, get_origin

from pydantic import PydanticUserError, TypeAdapter, ValidationError
from pydantic_core import from_json, to_json

from weir import _digits, _exact, _wire
from weir._reader import Reader

BYTES = b"weir/bytes"
JSON = b"weir/json"
LONG = b"io.statefun.types/long"
DOUBLE = b"io.statefun.types/double"
FLOAT = b"io.statefun.types/float"
STRING = b"io.statefun.types/string"
BOOL = b"io.statefun.types/bool"

# The tag and layout of the only field in the wrapper of each number.
_NUMBERS = {
    LONG: (9, struct.Struct("<Bq")),
    DOUBLE: (9, struct.Struct("<Bd")),
    b"io.statefun.types/int": (13, struct.Struct("<Bi")),
    FLOAT: (13, struct.Struct("<Bf")),
    BOOL: (8, struct.Struct("<B?")),
}
PRIMITIVES: dict[bytes, type] = {
    LONG: int,
    DOUBLE: float,
    STRING: str,
    BOOL: bool,
    b"io.statefun.types/int": int,
    FLOAT: float,
}
_MAX_ERRORS = 5
_MAYBE_NOT_FINITE = re.compile(rb"NaN|Infinity|e\+?\d{3}|E\+?\d{3}")


def wrap(type_name: bytes, value: Any) -> bytes:
    """Encodes a primitive as StateFun's SDKs do. The zero value is empty."""
    if type_name == STRING:
        return _wire.field(1, value.encode()) if value else b""
    tag, layout = _NUMBERS[type_name]
    try:
        data = layout.pack(tag, value)
    except struct.error, OverflowError:
        bits = 8 * (layout.size - 1)
        raise ValueError(f"the number does not fit in {bits} bits") from None
    return data if value or any(data[1:]) else b""


def unwrap(type_name: bytes, data: bytes) -> Any:
    if not data:
        return PRIMITIVES[type_name]()
    if type_name == STRING:
        match _wire.fields(data):
            case [(1, bytes(text))]:
                return text.decode()
    else:
        tag, layout = _NUMBERS[type_name]
        if len(data) == layout.size and data[0] == tag:
            return layout.unpack(data)[1]
    raise ValueError(f"the bytes are not an encoded {type_name.decode()}")


def members(annotation: Any) -> tuple[Any, ...]:
    """Returns the members of a union, or else only the annotation."""
    is_union = get_origin(annotation) in (Union, types.UnionType)
    return get_args(annotation) if is_union else (annotation,)


def without(annotation: Any, *removed: Any) -> Any:
    """Removes members from a union. It returns None if none is left."""
    rest = tuple(m for m in members(annotation) if m not in removed)
    return Union[rest] if rest else None  # noqa: UP007


def explain(error: ValueError) -> str:
    """Names the fields at fault, without their values, which may be secret."""
    if not isinstance(error, ValidationError):
        return str(error)
    return "; ".join(
        f"{'.'.join(map(str, e['loc']))}: {e['msg']}".removeprefix(": ")
        for e in error.errors()[:_MAX_ERRORS]
    ).replace(_digits.LABEL, "decimal")


def _is_finite(value: Any) -> bool:
    if isinstance(value, dict):
        return all(map(_is_finite, value.values()))
    if isinstance(value, list | tuple | set | frozenset):
        return all(map(_is_finite, value))
    return not isinstance(value, float) or math.isfinite(value)


class Codec:
    """Validates and encodes the values of one annotation."""

    def __init__(self, annotation: Any) -> None:
        self.adapter: TypeAdapter[Any] = TypeAdapter(annotation)
        self.annotation = annotation
        self.base = annotation  # without constraints
        while get_origin(self.base) is Annotated or isinstance(self.base, NewType):
            is_new = isinstance(self.base, NewType)
            self.base = self.base.__supertype__ if is_new else get_args(self.base)[0]
        try:
            schema = self.adapter.json_schema(mode="serialization")
            self.is_text = schema.get("type") == "string"
        except PydanticUserError:  # such as a class that refers to a later one
            self.is_text = False

    def check(self, value: Any) -> Any:
        if type(value) is self.annotation:  # a primitive without constraints
            return value
        return self.adapter.validate_python(value, strict=True)

    def from_json(self, data: bytes, by_name: bool | None = None) -> Any:
        """With `by_name`, it accepts the names of fields as well as their aliases."""
        return self._reader.read(data, by_name)

    @functools.cached_property
    def _reader(self) -> Reader:
        return Reader(self.adapter)  # late, because a class may refer to a later one

    def dump(self, value: Any, by_alias: bool = True, unset: Any = None) -> bytes:
        """Returns unchecked JSON that is meant to be read back."""
        return self.adapter.dump_json(
            value, by_alias=by_alias, exclude=unset, round_trip=True, warnings=False
        )

    def exact_json(
        self, value: Any, read: Callable[[bytes], Any], *, keep_defaults: bool = False
    ) -> bytes:
        """Returns JSON that `read` turns into the same value, or raises ValueError."""
        for by_alias in True, False:  # an alias may be only for reading or writing
            try:
                data = self._finite(value, self.dump(value, by_alias))
                unset = _exact.compare(value, read(data), keep_defaults=keep_defaults)
                break
            except ValueError:
                if not by_alias:
                    raise
        if unset:
            with contextlib.suppress(ValueError):  # a union may need those fields
                sparse = self.dump(value, by_alias, unset)
                _exact.compare(value, read(sparse))
                return sparse
        return data

    def _finite(self, value: Any, data: bytes) -> bytes:
        suspect = b"null" in data or b"NaN" in data or b"Infinity" in data
        if suspect and not _is_finite(self.adapter.dump_python(value, warnings=False)):
            raise ValueError("JSON has no NaN or infinity; use None instead")
        return data

    def read_message(
        self, type_name: bytes, data: bytes, by_name: bool | None = None
    ) -> Any:
        """Decodes the input of a handler, or raises ValueError."""
        if self.base is bytes:
            return self.check(data)
        if type_name in PRIMITIVES:
            value = unwrap(type_name, data)
            return self.from_json(to_json(value))
        if self.is_text:
            try:
                return self.from_json(to_json(data.decode()))
            except ValidationError as error:
                if not data.startswith(b'"'):
                    raise
                hint = "the input is plain text, so send it without quotes"
                raise ValueError(f"{explain(error)}; {hint}") from None
        if not data:
            raise ValueError("the body is empty, but the handler needs an input")
        if type_name == BYTES and _MAYBE_NOT_FINITE.search(data):
            if not _is_finite(from_json(data, allow_inf_nan=False)):
                raise ValueError("a number is too large for a float")
        value = self.from_json(data, by_name)
        if self.base is int and value >> 63 not in (0, -1):
            raise ValueError("the number does not fit in 64 bits")
        return value

    def write_message(self, value: Any) -> tuple[bytes, str]:
        """Returns the bytes and the content type of a message, record or reply."""
        if self.base in (int, float, bool, str, bytes):
            value = self.check(value)
        if isinstance(value, bytes | bytearray):
            return bytes(value), "application/octet-stream"
        data = self.adapter.dump_json(value, by_alias=True, warnings="error")
        self._finite(value, data)
        if data.startswith(b'"'):
            return from_json(data).encode(), "text/plain; charset=utf-8"
        return data, "application/json"


ANY = Codec(Any)
_PRIMITIVE_CODECS = {name: Codec(kind) for name, kind in PRIMITIVES.items()}


def encode(value: Any, type_name: bytes = BYTES) -> bytes:
    """Encodes a value that has no annotation. None is empty."""
    if type_name in PRIMITIVES:
        return wrap(type_name, _PRIMITIVE_CODECS[type_name].check(value))
    if type(value) is str:
        return value.encode()
    if type(value) is int:
        return b"%d" % value
    return b"" if value is None else ANY.write_message(value)[0]
