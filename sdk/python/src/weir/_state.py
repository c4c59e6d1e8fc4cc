"""Declarations of keyed state, and the stored form of their values."""

from collections.abc import Collection, Iterator
from datetime import timedelta
from enum import EnumType
from typing import TYPE_CHECKING, Any, TypedDict, Unpack, overload

from pydantic_core import from_json, to_json

from weir import _codec, _exact

if TYPE_CHECKING:
    from weir._context import Context

_Aliases = Collection[tuple[str, str]]  # see _schema.Aliases
MILLISECOND = timedelta(milliseconds=1)
_MAX_NAME_BYTES = 1024
_TYPE_NAMES = {
    int: _codec.LONG,
    float: _codec.DOUBLE,
    str: _codec.STRING,
    bool: _codec.BOOL,
    bytes: _codec.BYTES,
}

# By name, and then by function type, which is None for all functions.
_declared: dict[bytes, dict[str | None, State]] = {}


class Options(TypedDict, total=False):
    ttl: timedelta
    idle_ttl: timedelta
    type_name: str
    function: str
    drop: Collection[str]


def _lost_fields(
    stored: Any, kept: Any, drop: Collection[str], aliases: _Aliases
) -> Iterator[str]:
    if isinstance(stored, dict) and isinstance(kept, dict):
        for name, value in stored.items():
            if name in kept:
                yield from _lost_fields(value, kept[name], drop, aliases)
            elif name not in drop and not any(
                alias == name and new in kept and new not in stored
                for alias, new in aliases
            ):
                yield name
    elif isinstance(stored, list) and isinstance(kept, list):
        for pair in zip(stored, kept, strict=False):
            yield from _lost_fields(pair[0], pair[1], drop, aliases)


class State:
    """A declaration. It refuses any value that it could not read back unchanged."""

    def __init__(self, name: str, annotation: Any, default: Any, o: Options) -> None:
        if unknown := o.keys() - Options.__annotations__.keys():
            raise TypeError(f"state {name!r}: unknown option {unknown.pop()!r}")
        self.label, self.name = f"state {name!r}", name.encode()
        if not 0 < len(self.name) <= _MAX_NAME_BYTES:
            raise ValueError(f"a state's name needs 1 to {_MAX_NAME_BYTES} bytes")
        self.function, self.drop = o.get("function"), o.get("drop", ())
        if isinstance(self.drop, str):
            raise TypeError(f"{self.label}: drop takes a list of field names")
        self.optional = type(None) in _codec.members(annotation)
        self.codec = _codec.Codec(_codec.without(annotation, type(None)))
        base = self.codec.base
        self.type = o.get("type_name", "").encode() or _TYPE_NAMES.get(
            base, _codec.JSON
        )
        is_enum = isinstance(base, EnumType) and self.codec.is_text
        self.is_string_enum = is_enum and self.type == _codec.STRING
        if (
            _codec.PRIMITIVES.get(self.type, base) is not base
            and not self.is_string_enum
        ):
            raise TypeError(f"{self.label}: {o['type_name']} cannot hold {annotation}")
        self.is_json = self.type not in _codec.PRIMITIVES and base is not bytes
        self.idle, ttl = "idle_ttl" in o, o.get("ttl", o.get("idle_ttl"))
        if self.idle and "ttl" in o:
            raise ValueError(f"{self.label}: set ttl or idle_ttl, not both")
        if ttl is not None and (not isinstance(ttl, timedelta) or ttl < MILLISECOND):
            raise ValueError(f"{self.label}: a TTL is a timedelta of at least 1 ms")
        self.ttl = ttl // MILLISECOND if ttl else 0
        self.default = None if default is None else self.encode(default)
        if self.optional and self.default is not None:
            raise TypeError(
                f"{self.label}: None clears it, so it cannot have a default"
            )

    def check_type(self, stored: bytes) -> None:
        if stored != self.type:
            name = stored.decode()
            raise TypeError(
                f"{self.label} is stored as {name}, but declared as"
                f" {self.type.decode()}; declare its stored type, with"
                f" type_name={name!r}, or use a new name"
            )

    def decode(self, data: bytes) -> Any:
        try:
            if self.is_json:
                empty = self.optional and data == b"null"  # from StateFun's SDK
                return None if empty else self._read(data)
            if self.codec.base is bytes:
                return data
            value = _codec.unwrap(self.type, data)
            return self._read(to_json(value)) if self.is_string_enum else value
        except ValueError as error:
            cause = _codec.explain(error)
            raise ValueError(f"cannot read {self.label}: {cause}") from None

    def encode(self, value: Any) -> bytes:
        try:
            if self.is_json:
                # Defaults are stored, so that a new default changes no stored value.
                return self.codec.exact_json(value, self._read, keep_defaults=True)
            checked = self.codec.check(value)
            if checked is not value and checked == checked:  # a double may be NaN
                _exact.compare(value, checked)
            if self.is_string_enum:
                checked = checked.value
            if self.codec.base is bytes:
                return bytes(checked)
            return _codec.wrap(self.type, checked)
        except ValueError as error:
            cause = _codec.explain(error)
            raise ValueError(f"cannot store {self.label}: {cause}") from None

    def _read(self, data: bytes) -> Any:
        return self.codec.from_json(data, by_name=True)

    def reads_as(self, data: bytes, value: Any) -> bool:
        try:
            _exact.compare(value, self.decode(data))
        except _exact.Changed:
            return False
        return True

    def check_fields(
        self, stored: bytes, accepted: Collection[str], aliases: _Aliases
    ) -> None:
        """Refuses to overwrite fields that the declared type does not read.

        `accepted` adds to `drop`.
        """
        try:
            value = self._read(stored)
        except ValueError:
            return  # replacing an unreadable value is the way to repair it
        lost: list[list[str]] = []
        drop = {*self.drop, *accepted}
        for by_alias in True, False:
            kept = self.codec.dump(value, by_alias)
            if stored == kept:
                return
            lost.append(
                [*_lost_fields(from_json(stored), from_json(kept), drop, aliases)]
            )
            if not lost[-1]:
                return
        for name in min(lost, key=len):
            raise ValueError(
                f"{self.label} has the stored field {name!r}, which this write would"
                f" lose; add the field to its type, or declare drop=[{name!r}]"
            )


def declared(function: str, name: bytes) -> State | None:
    scopes = _declared.get(name, {})
    return scopes.get(function) or scopes.get(None)


def all_declared(function: str) -> list[State]:
    return [s for name in _declared if (s := declared(function, name))]


def declared_for(function: str | None) -> list[State]:
    """Returns the states that name a function, or those that name none, by name."""
    return [s[function] for _, s in sorted(_declared.items()) if function in s]


class Value[T]:
    """One value for each key of each function. Create it with `value`."""

    def __init__(self, state: State) -> None:
        self._state = state

    def get(self, ctx: Context) -> T:
        """Returns the value or the default. Changes to the result are stored too."""
        value: T = ctx._get(self._state)
        return value

    def set(self, ctx: Context, value: T) -> None:
        ctx._set(self._state, value)

    def has(self, ctx: Context) -> bool:
        """Reports whether a value was stored, set or mutated."""
        return ctx._has(self._state)

    def clear(self, ctx: Context) -> None:
        ctx._clear(self._state)


@overload
def value[T](
    name: str, annotation: type[T], *, default: T, **options: Unpack[Options]
) -> Value[T]: ...
@overload
def value[T](
    name: str, annotation: type[T], **options: Unpack[Options]
) -> Value[T | None]: ...
@overload
def value(
    name: str, annotation: Any, *, default: Any = None, **options: Unpack[Options]
) -> Value[Any]: ...
def value(
    name: str, annotation: Any, *, default: Any = None, **options: Unpack[Options]
) -> Value[Any]:
    """Declares a state at the top level of a module.

    Args:
        default: What `get` returns, as a new copy, if the key has no value. Without a
            default it returns None, and setting None clears the value.
        ttl: Expires the value this long after its last write.
        idle_ttl: Expires the value this long after the key's last invocation.
        type_name: The type of existing state, such as "io.statefun.types/int" or the
            name given to StateFun's make_json_type.
        function: Limits the state to one function, so that others can reuse its name.
        drop: Stored fields that the type no longer has, which a write may remove.
    """
    state = State(name, annotation, default, options)
    scopes = _declared.setdefault(state.name, {})
    if state.function in scopes:
        raise ValueError(
            f"{state.label} is declared twice; share one declaration, or give each its"
            ' function="namespace/name"'
        )
    scopes[state.function] = state
    return Value(state)
