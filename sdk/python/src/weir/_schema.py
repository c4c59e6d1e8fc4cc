"""Describes the JSON that a codec reads, in the subset of JSON Schema that Weir compares.

Pydantic's own JSON Schema has docstrings and class names, varies between its releases,
and omits aliases. This has only names and structure.
"""

import json
import math
from collections.abc import Mapping
from decimal import Decimal
from enum import Flag
from typing import Any

from pydantic_core import to_jsonable_python

from weir._codec import Codec

Schema = dict[str, Any]
Aliases = set[tuple[str, str]]  # a name that is only read, and the one that is written
_Core = Mapping[str, Any]  # a node of pydantic's core schema

_SCALARS: dict[str, Schema] = {
    "none": {"type": "null"},
    "bool": {"type": "boolean"},
    "int": {"type": "integer"},
    "float": {"type": "number"},
    "decimal": {"type": ["number", "string"], "format": "decimal"},
    "str": {"type": "string"},
    "bytes": {"type": "string", "format": "binary"},
    "date": {"type": "string", "format": "date"},
    "time": {"type": "string", "format": "time"},
    "datetime": {"type": "string", "format": "date-time"},
    "timedelta": {"type": "string", "format": "duration"},
    "uuid": {"type": "string", "format": "uuid"},
    "url": {"type": "string", "format": "uri"},
}
_BOUNDS = {
    "ge": "minimum",
    "gt": "exclusiveMinimum",
    "le": "maximum",
    "lt": "exclusiveMaximum",
}
_LENGTHS = {"min_length": "minLength", "max_length": "maxLength", "pattern": "pattern"}
_SIZES = {"min_length": "minItems", "max_length": "maxItems"}
_LIMITS = {"int": _BOUNDS, "float": _BOUNDS, "decimal": _BOUNDS, "str": _LENGTHS}
_ZONES = {"aware": r"([Zz]|[+-]\d\d:?\d\d)$", "naive": r"(^|[Tt ])[\d:.]+$"}
_KINDS = {
    type(None): "null",
    bool: "boolean",
    int: "integer",
    float: "number",
    str: "string",
}
# The key under which a node holds the schema that it wraps. Validators are opaque.
_WRAPPERS = {"json-or-python": "json_schema", "lax-or-strict": "lax_schema"}


def describe(codec: Codec, *, stored: bool = False) -> tuple[Schema, Aliases]:
    """Returns the schema and its aliases. A stored type lacks its excluded fields."""
    codec.adapter.rebuild()  # it may have referred to a later class
    builder = _Builder(stored)
    schema = builder.schema(codec.adapter.core_schema)
    return schema | ({"$defs": builder.defs} if builder.defs else {}), builder.aliases


def _limits(core: _Core, keywords: dict[str, str]) -> Schema:
    limits = {}
    for name, keyword in keywords.items():
        limit = core.get(name)
        limit = getattr(limit, "pattern", limit)
        if isinstance(limit, Decimal):
            limit = float(limit)
        if isinstance(limit, str | int) or (limit is not None and math.isfinite(limit)):
            limits[keyword] = limit
    return limits


def _union(options: list[Schema]) -> Schema:
    options.sort(key=lambda option: json.dumps(option, sort_keys=True))
    return options[0] if len(options) == 1 else {"anyOf": options}


def _listed(values: list[Any]) -> Schema:
    by_kind: dict[str, list[Any]] = {}
    for value in to_jsonable_python(values):
        if type(value) not in _KINDS:
            return {}
        by_kind.setdefault(_KINDS[type(value)], []).append(value)
    return _union([{"type": k, "enum": sorted(v)} for k, v in sorted(by_kind.items())])


class _Builder:
    def __init__(self, stored: bool) -> None:
        self._stored = stored
        self.defs: dict[str, Schema] = {}  # the classes, numbered in the order of use
        self.aliases: Aliases = set()
        self._numbers: dict[str, str] = {}
        self._shared: dict[str, _Core] = {}

    def schema(self, core: _Core | None) -> Schema:
        if core is None:
            return {}
        if core["type"] == "definition-ref":
            core = self._shared[core["schema_ref"]]
        if "ref" not in core:
            return self._inline(core)
        if core["ref"] not in self._numbers:
            number = self._numbers[core["ref"]] = str(len(self._numbers))
            self.defs[number] = self._inline(core)
        return {"$ref": "#/$defs/" + self._numbers[core["ref"]]}

    def _inline(self, core: _Core) -> Schema:
        kind = core["type"]
        if zone := _ZONES.get(core.get("tz_constraint", "")):
            return _SCALARS[kind] | {"pattern": zone}
        if kind in _SCALARS:
            return _SCALARS[kind] | _limits(core, _LIMITS.get(kind, {}))
        match kind:
            case "definitions":
                self._shared |= {d["ref"]: d for d in core["definitions"]}
            case "literal":
                return _listed(core["expected"])
            case "enum" if issubclass(core["cls"], Flag):  # members can be combined
                return {"type": "integer"}
            case "enum":
                return _listed([member.value for member in core["members"]])
            case "nullable":
                return _union([self.schema(core["schema"]), {"type": "null"}])
            case "union":
                choices = [c[0] if type(c) is tuple else c for c in core["choices"]]
                return _union([self.schema(choice) for choice in choices])
            case "tagged-union":
                return _union([self.schema(c) for c in core["choices"].values()])
            case "list" | "set" | "frozenset" | "deque":
                items = self.schema(core.get("items_schema"))
                return {"type": "array", "items": items} | _limits(core, _SIZES)
            case "tuple":
                return self._tuple(core)
            case "dict" | "counter" | "ordered-dict" | "frozendict":
                values = self.schema(core.get("values_schema"))
                keys = self._keys(core.get("keys_schema", {"type": "any"}))
                return {"type": "object", "additionalProperties": values} | keys
            case "model" | "dataclass" if not core.get("root_model"):
                fields = core["schema"]
                while "fields" not in fields:  # skips the class's validators
                    fields = fields["schema"]
                return self._object(fields, core.get("config", {}))
            case "typed-dict":
                return self._object(core, core.get("config", {}))
            case "chain":
                return self.schema(core["steps"][0])
            case "json":
                return {"type": "string"}
        return self.schema(core.get(_WRAPPERS.get(kind, "schema")))

    def _keys(self, core: _Core) -> Schema:
        keys = self._inline(self._shared.get(core.get("schema_ref", ""), core))
        if keys.get("type") == "integer":
            keys = {"type": "string", "pattern": r"^-?\d+$"}
        narrows = keys.get("type") == "string" and len(keys) > 1
        return {"propertyNames": keys} if narrows else {}

    def _tuple(self, core: _Core) -> Schema:
        items = [self.schema(item) for item in core["items_schema"]]
        if (at := core.get("variadic_item_index")) is None:
            size = {"minItems": len(items), "maxItems": len(items)}
            return {"type": "array", "prefixItems": items} | size
        rest = _union(items[at:])
        return {"type": "array", "prefixItems": items[:at], "items": rest}

    def _object(self, core: _Core, config: _Core) -> Schema:
        fields = core["fields"]
        if isinstance(fields, list):  # of a dataclass
            fields = {field["name"]: field for field in fields}
        properties, required = {}, []
        aliases: dict[str, str] = {}
        for name, field in sorted(fields.items()):
            if self._stored and field.get("serialization_exclude"):
                continue
            alias = field.get("validation_alias", [])
            paths = [[alias]] if isinstance(alias, str) else alias
            if paths and not isinstance(paths[0], list):
                paths = [paths]
            names = {name} | {path[0] for path in paths if len(path) == 1}
            written = field.get("serialization_alias")
            name = written if written in names else name
            properties[name] = self.schema(field["schema"])
            aliases |= dict.fromkeys(names - {name}, name)
            needed = field.get("required", True) and field.get("init", True)
            if needed and field["schema"]["type"] != "default":
                required.append(name)
        schema = {"type": "object", "properties": properties, "required": required}
        if aliases:
            schema["x-aliases"] = aliases
            self.aliases |= aliases.items()
        extra = core.get("extra_behavior") or config.get("extra_fields_behavior")
        if extra in ("allow", "forbid"):
            schema["additionalProperties"] = extra == "allow"
        return schema
