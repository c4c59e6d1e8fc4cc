"""Compares Weir with fastavro and protobuf on random schemas and values, in both directions.

interop_test.go runs this script, and responds to each line of its output.
"""

import base64
import datetime as dt
import decimal
import io
import itertools
import json
import math
import random
import struct
import sys
import sysconfig
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import fastavro
from google.protobuf import descriptor_pb2, json_format, message_factory
from grpc_tools import protoc

rng = random.Random(sys.argv[1])
serial = itertools.count()
decimal.getcontext().prec = 100
EPOCH = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)


class Single(float):
    """A value that is compared with 32-bit precision."""


def single(x: float) -> Single:
    return Single(struct.unpack("f", struct.pack("f", x))[0])


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def integer(bits: int) -> int:
    limit = 1 << rng.choice([3, bits - 1, rng.randrange(bits)])
    return rng.choice([-limit, limit - 1, rng.randrange(-limit, limit)])


def real() -> float:
    scaled = rng.uniform(-1, 1) * 10.0 ** rng.randint(-30, 30)
    return rng.choice([scaled, scaled, float(integer(16)), math.nan, -math.inf])


def text() -> str:
    return "".join(rng.choices('ab /~"\\\n\x00<é\u2028😀', k=rng.randrange(6)))


def dump(v: Any) -> str:
    """Returns the JSON that Weir documents for a value. A tuple names a union branch."""
    match v:
        case tuple():
            return dump(v[1] if v[0] == "map" else {v[0]: v[1]})
        case dict():
            return "{" + ",".join(f"{dump(k)}:{dump(x)}" for k, x in v.items()) + "}"
        case list():
            return "[" + ",".join(map(dump, v)) + "]"
        case bytes():
            return dump(b64(v))
        case decimal.Decimal():
            return str(v)
        case dt.date() | dt.time():
            return dump(v.isoformat())
        case float() if not math.isfinite(v):
            return dump(json.dumps(v))
    return json.dumps(v)


def same(want: Any, got: Any) -> bool:
    """Reports whether Weir's parsed JSON stands for a value."""
    match want:
        case tuple():
            return same(want[1], got)
        case dict():
            return want.keys() == got.keys() and all(same(want[k], got[k]) for k in got)
        case list():
            return len(want) == len(got) and all(map(same, want, got))
        case float() if not math.isfinite(want):
            return got == json.dumps(want)
        case float():
            rounded = single(got) if isinstance(want, Single) else float(got)
            return not isinstance(got, str) and rounded == want
        case bytes():
            return got == b64(want)
        case dt.datetime() | dt.time():
            return want.fromisoformat(got) == want
        case dt.date():
            return got == f"{want}T00:00:00Z"
    return got == want


def ask(schema: str, payload: bytes, value: str, want: Any, reader: str = "") -> bytes:
    """Checks that Weir decodes payload to want, and returns its encoding of value."""
    request = {"Schema": schema, "Reader": reader, "Value": value}
    print(json.dumps(request | {"Payload": b64(payload)}), flush=True)
    decoded, encoded = map(base64.b64decode, json.loads(input()))
    assert b"error: " not in decoded + encoded, (request, decoded, encoded)
    got, _ = json.JSONDecoder(parse_float=decimal.Decimal).raw_decode(decoded.decode())
    assert same(want, got), (request, want, decoded)
    return encoded


class Avro(NamedTuple):
    name: str  # as a union branch
    schema: Any
    make: Callable[[], Any]


def avro_leaf(name: str) -> Avro:
    def logical(base: str, kind: str, make: Callable[[], Any], **more: int) -> Avro:
        return Avro(base, {"type": base, "logicalType": kind, **more}, make)

    def instant(micros: int) -> dt.datetime:
        return EPOCH + dt.timedelta(microseconds=integer(52) // micros * micros)

    def number() -> decimal.Decimal:
        return decimal.Decimal(integer(120)).scaleb(-size)

    size, symbols = rng.randrange(20), ["A", "B", "PAID"]
    enum = {"type": "enum", "name": name, "symbols": symbols}
    length = max(size, 1)  # fastavro refuses 0
    fixed = {"type": "fixed", "name": name, "size": length}
    wide = {"size": 16, "logicalType": "decimal", "precision": 38, "scale": size}
    leaves = [
        Avro("null", "null", lambda: None),
        Avro("boolean", "boolean", lambda: rng.random() < 0.5),
        Avro("int", "int", lambda: integer(32)),
        Avro("long", "long", lambda: integer(64)),
        Avro("float", "float", lambda: single(real())),
        Avro("double", "double", real),
        Avro("string", "string", text),
        Avro("bytes", "bytes", lambda: rng.randbytes(size)),
        Avro(name, enum, lambda: rng.choice(symbols)),
        Avro(name, fixed, lambda: rng.randbytes(length)),
        Avro(name, fixed | wide, number),
        logical("bytes", "decimal", number, precision=38, scale=size),
        logical("int", "date", lambda: instant(1).date()),
        logical("int", "time-millis", lambda: instant(1000).time()),
        logical("long", "time-micros", lambda: instant(1).time()),
        logical("long", "timestamp-millis", lambda: instant(1000)),
        logical("long", "timestamp-micros", lambda: instant(1)),
    ]
    return rng.choice(leaves)


def avro_type(depth: int, kind: str = "") -> Avro:
    name = f"n{rng.randrange(3)}.T{next(serial)}"
    kind = kind or rng.choice(["record", "array", "map", "union", "leaf", "leaf"])
    if depth == 0 or kind == "leaf":
        return avro_leaf(name)
    if kind == "union":
        # A map could hold the object that names a branch, so it is only made optional.
        if rng.random() < 0.2:
            of = avro_type(depth, "map")
            return Avro(
                "", ["null", of.schema], lambda: rng.choice([None, ("map", of.make())])
            )
        kinds = rng.choices(["record", "array", "leaf", "leaf"], k=4)
        types = {t.name: t for t in (avro_type(depth - 1, k) for k in kinds)}
        if "string" in types:  # each can be promoted to the other; see evolve
            types.pop("bytes", None)
        branches = [t.schema for t in types.values()]
        return Avro("", branches, lambda: (n := rng.choice([*types]), types[n].make()))
    if kind == "record":
        fields = {
            n: avro_type(depth - 1) for n in rng.sample("abcdef", rng.randrange(6))
        }
        listed = [{"name": n, "type": t.schema} for n, t in fields.items()]
        schema = {"type": kind, "name": name, "fields": listed}
        return Avro(name, schema, lambda: {n: t.make() for n, t in fields.items()})
    item = avro_type(depth - 1)

    def items() -> list[Any]:
        return [item.make() for _ in range(rng.randrange(4))]

    if kind == "array":
        return Avro(kind, {"type": kind, "items": item.schema}, items)
    schema = {"type": kind, "values": item.schema}
    return Avro(kind, schema, lambda: {text(): v for v in items()})


def width(schema: Any) -> int:
    kind = schema if isinstance(schema, str) else schema["type"]
    return {"int": 1, "long": 2, "float": 3, "double": 3}.get(kind, 0)


def evolve(schema: Any) -> Any:
    """Returns a reader schema that reorders, removes, adds and promotes fields."""
    match schema:
        case "float":
            return "double"
        case "int":
            return rng.choice(["long", "double"])
        case list():
            # fastavro takes the first branch that a value can be promoted to, where Weir
            # prefers the same type. With narrow types first, the two agree.
            kept = [b for b in schema if b != "float" or "double" not in schema]
            kept = sorted(rng.sample(kept, len(kept)), key=width)
            return [b if b == "int" else evolve(b) for b in kept]
        case {"items": items}:
            return schema | {"items": evolve(items)}
        case {"values": values}:
            return schema | {"values": evolve(values)}
        case {"fields": fields}:
            kept = rng.sample(fields, max(len(fields) - 1, 0))
            kept = [f | {"type": evolve(f["type"])} for f in kept]
            added = {"name": "new", "type": "string", "default": text()}
            return schema | {"fields": [added, *kept]}
    return schema


def check_avro() -> None:
    root = avro_type(3, "record")
    schema, reader = json.dumps(root.schema), evolve(root.schema)

    def read(data: bytes, reader: Any = None, names: bool = False) -> Any:
        stream = io.BytesIO(data)
        value = fastavro.schemaless_reader(stream, root.schema, reader, names)
        assert stream.read() == b""
        return value

    def canonical(data: bytes) -> Any:
        return json.loads(dump(read(data, names=True)), parse_float=decimal.Decimal)

    for _ in range(3):
        value, stream = root.make(), io.BytesIO()
        fastavro.schemaless_writer(stream, root.schema, value)
        payload = stream.getvalue()
        encoded = ask(schema, payload, dump(value), value)
        assert canonical(encoded) == canonical(payload), (schema, value, encoded)
        ask(schema, payload, dump(value), read(payload, reader), json.dumps(reader))


SCALARS: dict[str, Callable[[], Any]] = {
    **dict.fromkeys(["int32", "sint32", "sfixed32"], lambda: integer(32)),
    **dict.fromkeys(["int64", "sint64", "sfixed64"], lambda: integer(64)),
    **dict.fromkeys(["uint32", "fixed32"], lambda: integer(32) % 2**32),
    **dict.fromkeys(["uint64", "fixed64"], lambda: integer(64) % 2**64),
    "bool": lambda: rng.random() < 0.5,
    "string": text,
    "bytes": lambda: rng.randbytes(rng.randrange(5)),
    "float": lambda: single(real()),
    "double": real,
}
WELL_KNOWN: dict[str, Callable[[], Any]] = {
    "Timestamp": lambda: EPOCH + dt.timedelta(microseconds=integer(52)),
    "Duration": lambda: f"{integer(32)}s",
    "Struct": lambda: {text(): [None, True, rng.random(), {"s": text()}]},
    "Int64Value": SCALARS["int64"],
    "FloatValue": SCALARS["float"],
    "StringValue": text,
}


def proto_source(package: str) -> str:
    types = [*SCALARS, *(f"google.protobuf.{n}" for n in WELL_KNOWN), *"EMNN"]
    source = f'syntax = "proto3"; package {package}; enum E {{ A = 0; B = -1; }}'
    for name in ["timestamp", "duration", "struct", "wrappers"]:
        source += f'import "google/protobuf/{name}.proto";'
    for name in "MN":
        source += f"message {name} {{"
        for n in rng.sample(range(3, 3000), rng.randrange(10)):
            of, key = rng.choice(types), rng.choice([*SCALARS][:-3])
            of = rng.choice(
                [of, f"optional {of}", f"repeated {of}", f"map<{key},{of}>"]
            )
            source += f"{of} field_x{n} = {n};"
        a, b = rng.sample(types, 2)
        source += f"oneof choice {{ {a} a = 1; {b} b = 2; }} }}"
    return source


def proto_element(field: Any, depth: int) -> Any:
    if field.enum_type:
        return rng.choice(field.enum_type.values).name
    if not field.message_type:
        name = descriptor_pb2.FieldDescriptorProto.Type.Name(field.type)
        return SCALARS[name.removeprefix("TYPE_").lower()]()
    if field.message_type.name in WELL_KNOWN:
        return WELL_KNOWN[field.message_type.name]()
    return proto_value(field.message_type, depth - 1)


def proto_value(message: Any, depth: int) -> dict[str, Any]:
    value: dict[str, Any] = {}
    chosen = [rng.choice([None, *oneof.fields]) for oneof in message.oneofs]
    for f in message.fields:
        count = range(rng.randrange(3) if depth else 0)
        if f.message_type and f.message_type.GetOptions().map_entry:
            key, of = f.message_type.fields
            keys = [str(proto_element(key, depth)).lower() for _ in count]
            value[f.name] = {k: proto_element(of, depth) for k in keys}
        elif f.is_repeated:
            value[f.name] = [proto_element(f, depth) for _ in count]
        elif not f.has_presence or (depth and (f in chosen or not f.containing_oneof)):
            value[f.name] = proto_element(f, depth)
    return value


def google_types_source(site: Path) -> str:
    """Returns a message with every type of google/type, which Weir has built in."""
    kinds = (
        "CalendarPeriod Color Date DateTime DayOfWeek Decimal Expr Fraction Interval LatLng "
        "LocalizedText Money Month PhoneNumber PostalAddress Quaternion TimeOfDay"
    )
    source = 'syntax = "proto3"; package common;'
    for file in sorted(site.glob("google/type/*.proto")):
        source += f'import "google/type/{file.name}";'
    fields = (f"google.type.{k} f{n} = {n};" for n, k in enumerate(kinds.split(), 1))
    return source + "message M {" + "".join(fields) + "}"


def check_protobuf(folder: Path) -> None:
    site = Path(sysconfig.get_path("purelib"))
    sources = {f"p{i}": proto_source(f"p{i}") for i in range(100)}
    sources["common"] = google_types_source(site)
    for name, source in sources.items():
        (folder / f"{name}.proto").write_text(source)
    imports = "".join(f'import public "{name}.proto";' for name in sources)
    (folder / "all.proto").write_text('syntax = "proto3";' + imports)
    paths = [f"-I{path}" for path in [folder, site, site / "grpc_tools/_proto"]]
    assert (
        protoc.main(["", *paths, "--include_imports", f"-o{folder}/set", "all.proto"])
        == 0
    )
    files = descriptor_pb2.FileDescriptorSet.FromString((folder / "set").read_bytes())
    classes = message_factory.GetMessages(files.file)
    for name, source in sources.items():
        kind = classes[f"{name}.M"]
        for _ in range(60 if name == "common" else 4):
            value = proto_value(kind.DESCRIPTOR, 2)
            message = json_format.Parse(dump(value), kind())
            encoded = ask(
                source, b"\0" + message.SerializeToString(), dump(value), value
            )
            got = json_format.MessageToDict(kind.FromString(encoded[1:]))
            assert got == json_format.MessageToDict(message), (source, value, got)


if __name__ == "__main__":
    for _ in range(400):
        check_avro()
    check_protobuf(Path(sys.argv[2]))
