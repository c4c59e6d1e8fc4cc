"""Checks that a decoded copy has the types and fields of its value, at every depth.

Equality is not enough: it ignores a deque's maxlen or a time zone, and classes may
define their own.
"""

import dataclasses
import functools
import marshal
from collections import deque
from collections.abc import Iterable
from datetime import datetime, tzinfo
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, get_origin
from uuid import UUID

from pydantic import BaseModel, RootModel

# Fields to leave out, in the form of pydantic's `exclude`.
Unset = dict[Any, Any]

_ATOMS = frozenset({str, int, float, bool, bytes, type(None), UUID})
_ABSENT = object()


class Changed(ValueError):
    """A part of a value that would not read back unchanged."""

    def __init__(self, value: Any = None, copy: Any = None) -> None:
        self.path: list[Any] = []
        self.types = type(value), type(copy)

    def __str__(self) -> str:
        where = ".".join(map(str, self.path)) or "it"
        was, becomes = self.types
        if issubclass(was, tzinfo):
            return (
                f"{where} would lose its time zone, because JSON keeps only the offset;"
                " convert it with .astimezone(UTC) (from datetime import UTC). If you"
                " need the zone, keep it in a separate field of the type ZoneInfo"
            )
        if was is becomes or object in self.types:
            return (
                f"{where} would read back changed; declare a plain field, because JSON"
                " keeps no secret, private or excluded field, or maxlen, and"
                " reading runs validators and __post_init__ again"
            )
        return (
            f"{where} has type {was.__name__}, but would read back as {becomes.__name__};"
            " declare its exact type, or convert it. Classes in a union need a Literal"
            " field that tells them apart"
        )


def compare(value: Any, copy: Any, *, keep_defaults: bool = False) -> Unset:
    """Raises Changed, or returns the unset fields of models that the copy has as set.

    With `keep_defaults`, it returns only those that are None.
    """
    kind = type(value)
    if kind is not type(copy) and not _stands_for(value, copy):
        raise Changed(value, copy)
    if value is copy or isinstance(value, tzinfo) and _stands_for(value, copy):
        return {}
    if kind in _ATOMS or isinstance(value, Enum | type):
        if value != copy:
            raise Changed
        return {}
    if kind is Decimal and value.is_finite() and value == copy:
        return {}  # only the user's own serializer can have changed the trailing zeros
    if isinstance(value, datetime) and value.fold and value.tzinfo:
        compare(value.tzinfo, copy.tzinfo)  # a repeated hour is lost with its zone
    if _same_plain_data(value, copy):
        return {}
    unset = {}
    for name, part, copied in _parts(value, copy):
        try:
            if inner := compare(part, copied, keep_defaults=keep_defaults):
                unset[name] = inner
        except Changed as error:
            error.path = [] if name is _ABSENT else [name, *error.path]
            raise
    if isinstance(value, RootModel):
        return dict(unset.get("root", ()))
    if isinstance(value, BaseModel):
        unset |= _unset_fields(value, copy, keep_defaults)
    return unset


def _stands_for(value: Any, copy: Any) -> bool:
    """Reports whether two types are spellings of the same thing."""
    if type(value) is int:  # as in `weight: float = 0`
        return type(copy) is float
    if isinstance(value, tzinfo) and isinstance(copy, tzinfo):
        offset = value.utcoffset(None)  # None unless it is fixed
        return offset is not None and offset == copy.utcoffset(None)
    generic = getattr(copy, "__pydantic_generic_metadata__", {})
    return generic.get("origin") is type(value)  # Box(...) for a Box[int]


@functools.lru_cache(maxsize=1024)
def _is_record(kind: type) -> bool:
    """Reports whether the __dict__ of an instance is all that it holds."""
    return dataclasses.is_dataclass(kind) and not hasattr(kind, "__slots__")


def _same_plain_data(value: Any, copy: Any) -> bool:
    """Compares built-in types, and flat dataclasses alone or in a list, at C's speed.

    False means unknown. Without it, a list of dataclasses costs twice as much.
    """
    kind: type = type(value)
    if _is_record(kind):
        value, copy = vars(value), vars(copy)
    elif kind is list and all(map(_is_record, set(map(type, value)))):
        if [*map(type, value)] != [*map(type, copy)]:
            return False
        value, copy = [*map(vars, value)], [*map(vars, copy)]
    try:  # version 2 does not depend on the identity of objects
        return marshal.dumps(value, 2) == marshal.dumps(copy, 2)
    except ValueError:
        return False


def _parts(value: Any, copy: Any) -> Iterable[tuple[Any, Any, Any]]:
    """Returns the name of each part that may differ, and the part on both sides."""
    if isinstance(value, BaseModel) or dataclasses.is_dataclass(value):
        ours, theirs = _attributes(value), _attributes(copy)
        if _same_plain_data(ours, theirs):
            return ()
        return (
            (name, ours.get(name, _ABSENT), theirs.get(name, _ABSENT))
            for name in ours | theirs
            if not name.startswith("__")
            and not isinstance(
                getattr(type(value), name, None), functools.cached_property
            )
        )
    if not isinstance(value, list | tuple | deque | dict | set | frozenset):
        try:  # what pickle would keep
            return [(_ABSENT, value.__reduce_ex__(4)[1:], copy.__reduce_ex__(4)[1:])]
        except TypeError:
            return [(_ABSENT, True, value == copy)]
    if len(value) != len(copy) or any(
        getattr(value, setting, None) != getattr(copy, setting, None)
        for setting in ("maxlen", "default_factory")
    ):
        raise Changed
    if isinstance(value, list | tuple | deque):
        return zip(range(len(value)), value, copy, strict=True)
    keys = {key: key for key in copy}
    parts = [(_ABSENT, key, keys.get(key, _ABSENT)) for key in value]
    if isinstance(value, dict):
        parts += [(key, part, copy.get(key)) for key, part in value.items()]
    return parts


def _attributes(value: Any) -> dict[str, Any]:
    found: dict[str, Any] = getattr(value, "__dict__", {})
    if isinstance(value, BaseModel):
        return (
            found
            | (value.__pydantic_extra__ or {})
            | (value.__pydantic_private__ or {})
        )
    if hasattr(value, "__slots__"):
        names = (f.name for f in dataclasses.fields(value))
        return found | {name: getattr(value, name, _ABSENT) for name in names}
    return found


def _unset_fields(value: BaseModel, copy: BaseModel, keep_defaults: bool) -> Unset:
    unset = {}
    for name in value.model_fields_set ^ copy.model_fields_set:
        if name in value.model_fields_set:  # it was lost, and only equals its default
            error = Changed()
            error.path.append(name)
            raise error
        field, part = type(value).model_fields.get(name), getattr(value, name, None)
        # A factory may give another value later, and a Literal may select the class.
        if (
            not field
            or field.default_factory
            or get_origin(field.annotation) is Literal
        ):
            continue
        if part == field.default and (part is None or not keep_defaults):
            unset[name] = True
    return unset
