"""The two Protobuf wire types that the protocol uses: varints and byte strings."""

from typing import Any

_BYTES = [bytes([n]) for n in range(128)]


def varint(n: int) -> bytes:
    if n < 128:
        return _BYTES[n]
    out = bytearray()
    while n > 127:
        out.append(n & 127 | 128)
        n >>= 7
    out.append(n)
    return bytes(out)


_TAGS = [varint(number << 3 | 2) for number in range(128)]


def field(number: int, data: bytes) -> bytes:
    size = len(data)
    return _TAGS[number] + (_BYTES[size] if size < 128 else varint(size)) + data


def integer(number: int, n: int) -> bytes:
    """Encodes a field that is not negative."""
    return varint(number << 3) + varint(n)


def typed(type_name: bytes, data: bytes) -> bytes:
    """Encodes a TypedValue."""
    return field(1, type_name) + b"\x10\x01" + field(3, data)


def read_typed(data: bytes) -> tuple[bytes, bytes]:
    """Returns the type and the bytes of a TypedValue."""
    at = data[1] + 2  # the usual layout needs no general parser (tests/bench.py)
    if data[0] == 10 and at < 130 and data[at : at + 3] == b"\x10\x01\x1a":
        if len(data) - at - 4 == data[at + 3] < 128:
            return data[2:at], data[at + 4 :]
    value = dict(fields(data))
    return value[1], value[3]


def address(function: str, key: str) -> bytes:
    namespace, _, name = function.encode().partition(b"/")
    return field(1, namespace) + field(2, name) + field(3, encode_key(key))


def encode_key(key: str) -> bytes:
    if not isinstance(key, str):
        raise TypeError(f"a key must be a str, not {type(key).__name__}")
    return key.encode(errors="surrogateescape")  # a WASM sender's key may be any bytes


def read_address(data: bytes) -> tuple[str, str]:
    """Returns the function type and the key."""
    parts = dict(fields(data))
    function = parts.get(1, b"") + b"/" + parts.get(2, b"")
    return function.decode(), parts.get(3, b"").decode(errors="surrogateescape")


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    n = 0
    for shift in 0, 7, 14, 21, 28, 35, 42, 49, 56, 63:
        byte = data[at]
        at += 1
        if byte < 128:
            return n | byte << shift, at
        n |= (byte - 128) << shift
    raise ValueError("invalid Protobuf: a varint is too long")


def record(data: bytes) -> dict[int, Any]:
    """Returns the fields of a message that repeats none, by number."""
    if len(data) > 1 and data[0] & 135 == 2 and len(data) - 2 == data[1] < 128:
        return {data[0] >> 3: data[2:]}  # one short field (tests/bench.py)
    return dict(fields(data))


def fields(data: bytes) -> list[tuple[int, Any]]:
    """Returns the number of each field, and its int or bytes."""
    found: list[tuple[int, Any]] = []
    at, end = 0, len(data)
    try:
        while at < end:
            tag, n = data[at], data[at + 1]
            if tag | n < 128:
                at += 2
            elif tag < 128:
                n, at = _read_varint(data, at + 1)
            else:
                tag, at = _read_varint(data, at)
                n, at = _read_varint(data, at)
            if tag & 7 == 2:
                found.append((tag >> 3, data[at : at + n]))
                at += n
            elif tag & 7 == 0:
                found.append((tag >> 3, n))
            else:
                raise ValueError(f"invalid Protobuf: wire type {tag & 7}")
    except IndexError:
        at = -1
    if at != end:
        raise ValueError("invalid Protobuf: the message is truncated")
    return found
