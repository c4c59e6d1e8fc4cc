"""Validates JSON with pydantic, and corrects two things that pydantic has no option for.

Its strict mode also overrides a `strict=False`, and its parser turns every fraction into
a float before a Decimal sees it. A type that has either gets a validator of its own,
which is built from an edited copy of its core schema.
"""

import contextlib
import threading
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_core import ErrorDetails, SchemaValidator, core_schema

from weir import _digits

_CLASSES = ("model", "dataclass", "typed-dict")
_CHILDREN = ("schema", "choices", "fields", "steps", "definitions")
_COMPLETE = "__pydantic_complete__"
_building = threading.Lock()


class Reader:
    """Reads the JSON of one type, strictly unless a field or class says otherwise."""

    def __init__(self, adapter: TypeAdapter[Any]) -> None:
        self._has_lax = self._has_init = False
        self._decimals = 0
        self._classes: set[type] = set()
        schema = self._edit(dict(adapter.core_schema), lax=False)
        self._validator = adapter.validator  # without the adapter's wrapper, for speed
        self._strict: bool | None = True
        if self._has_lax or self._decimals:
            self._validator, self._strict = self._build(schema), None

    def _build(self, schema: Any) -> SchemaValidator:
        """Builds a validator that does not reuse those of the classes, which lack edits."""
        with contextlib.suppress(TypeError):
            return SchemaValidator(schema, {"strict": True}, _use_prebuilt=False)
        # Before 2.13, pydantic lacks that argument, and reuses those of complete classes.
        with _building, contextlib.ExitStack() as undo:
            for cls in self._classes:
                if vars(cls).get(_COMPLETE):
                    setattr(cls, _COMPLETE, False)
                    undo.callback(setattr, cls, _COMPLETE, True)
            return SchemaValidator(schema, {"strict": True})

    def _edit(self, node: Any, lax: bool) -> Any:
        """Copies a part of a schema. `lax` is set inside a field with strict=False."""
        if isinstance(node, list | tuple):
            return type(node)(self._edit(part, lax) for part in node)
        if not isinstance(node, dict):
            return node
        kind = node.get("type")
        if not isinstance(kind, str):  # fields or choices, by name
            return {name: self._edit(part, lax) for name, part in node.items()}
        node, decimals = dict(node), self._decimals
        if kind in _CLASSES:
            node["config"], lax = {"strict": True} | node.get("config", {}), False
            self._classes.add(node.get("cls") or dict)
        elif kind.endswith("-field"):
            lax = lax or _is_lax(node)
        elif lax:
            node.setdefault("strict", False)
        self._has_lax |= node.get("config", node).get("strict") is False
        for name in node:
            if name.endswith(_CHILDREN):
                node[name] = self._edit(node[name], lax)
        if kind == "decimal":
            self._decimals += 1
            ref, inner = node.pop("ref", None), core_schema.json_schema(node)
            return core_schema.no_info_before_validator_function(
                _digits.decimal, inner, ref=ref
            )
        if self._decimals > decimals and kind == "json":  # a document in a string
            ref = node.pop("ref", None)
            return core_schema.no_info_wrap_validator_function(
                _digits.nested, node, ref=ref
            )
        self._has_init |= self._decimals > decimals and node.get("custom_init", False)
        return node

    def read(self, data: bytes, by_name: bool | None) -> Any:
        if not self._decimals:
            return self._validate(data, by_name)
        if self._has_init and _digits.rounded(data):
            raise ValueError(
                "a model with its own __init__ would round a number for its Decimal;"
                " send the number as a string, or use model_post_init"
            )
        return _digits.keep(data, lambda json: self._validate(json, by_name))

    def _validate(self, data: bytes, by_name: bool | None) -> Any:
        validate = self._validator.validate_json
        try:
            return validate(data, strict=self._strict, by_name=by_name)
        except ValidationError as error:
            if not all(map(_lacks_json_form, error.errors())):
                raise
        return validate(data, strict=False, by_name=by_name)


def _is_lax(node: dict[str, Any]) -> bool:
    """Reports whether a field has strict=False, below its default and its validators."""
    while "strict" not in node and "schema" in node and node["type"] not in _CLASSES:
        node = node["schema"]
    return node.get("strict") is False


def _lacks_json_form(error: ErrorDetails) -> bool:
    """Reports whether strict mode has refused the only form that JSON has for a type.

    It does so for a datetime or a tuple after a validator has seen the raw input.
    """
    kind = error["type"]
    return (
        isinstance(error["input"], str | list | dict)
        and kind.endswith(("_type", "is_instance_of"))
        and kind not in ("int_type", "float_type", "bool_type")
    )
