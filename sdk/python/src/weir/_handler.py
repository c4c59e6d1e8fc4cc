"""Adapts a user's function to invocations, by its annotations."""

import copy
import inspect
from collections.abc import Callable, Mapping
from typing import Any, Literal, get_type_hints

from pydantic_core import from_json

from weir import _batch, _codec, _exact
from weir._context import Context, Response
from weir._errors import BadInput
from weir._wire import field, integer, read_typed

Access = Literal["write", "read", "internal"]
_NONE = type(None)


class Handler:
    def __init__(
        self,
        name: str,
        access: Access,
        call: Callable[..., Any],
        scope: Mapping[str, Any],
    ) -> None:
        self.name, self.access, self.call = name, access, call
        self.is_async = inspect.iscoroutinefunction(call)
        parameters = list(inspect.signature(call).parameters.values())
        if (
            len(parameters) not in (1, 2)
            or any(p.kind > p.POSITIONAL_OR_KEYWORD for p in parameters)
            or inspect.isgeneratorfunction(call)
            or inspect.isasyncgenfunction(call)
        ):
            raise TypeError(
                f"{name}: a handler takes (ctx) or (ctx, input), and returns"
            )
        try:
            hints = get_type_hints(call, localns=dict(scope), include_extras=True)
        except NameError as error:
            raise TypeError(f"{name}: {error}; define it above the handler") from None
        if hints.get(parameters[0].name, Context) not in (Context, Any):
            raise TypeError(f"{name}: the first parameter must be a weir.Context")
        self.input: _codec.Codec | None = None
        self.if_empty: tuple[Any] | None = None  # the argument for an empty body
        if len(parameters) == 2:
            self._read_input(parameters[1], hints)
        result = hints.get("return", Any)
        self.may_return_none = result is Any or _NONE in _codec.members(result)
        result = _codec.without(result, _NONE, Response)
        self.output = None if result is None else _codec.Codec(result)

    def _read_input(self, parameter: inspect.Parameter, hints: dict[str, Any]) -> None:
        annotation = hints.get(parameter.name, _NONE)
        if annotation is _NONE:
            raise TypeError(
                f"{self.name}: annotate the parameter {parameter.name!r} with its type,"
                " such as int, str, bytes or a dataclass"
            )
        self.input = _codec.Codec(_codec.without(annotation, _NONE))
        self.nullable = _NONE in _codec.members(annotation)
        if parameter.default is not parameter.empty:
            self.if_empty = (parameter.default,)
        elif self.nullable:
            self.if_empty = (None,)

    def arguments(self, invocation: dict[int, Any]) -> tuple[Any, ...]:
        """Returns the arguments that follow the context."""
        if self.input is None:
            return ()
        type_name, data = read_typed(invocation[_batch.ARGUMENT])
        by_name = _batch.CALLER in invocation or None  # `encode` may have used names
        try:
            return (self._decode(self.input, type_name, data, by_name),)
        except ValueError as error:
            raise BadInput(400, _codec.explain(error)) from None

    def _decode(
        self, codec: _codec.Codec, type_name: bytes, data: bytes, by_name: bool | None
    ) -> Any:
        if self.if_empty is not None and type_name not in _codec.PRIMITIVES:
            if not data:
                default = self.if_empty[0]
                is_sentinel = type(default) is object
                return default if is_sentinel else copy.deepcopy(default)
            if self.nullable and data == b"null" and not codec.is_text:
                return None
        return codec.read_message(type_name, data, by_name)

    def encode(self, value: Any, type_name: bytes) -> tuple[bytes, bytes]:
        """Returns the type and bytes of a message that this handler reads as value."""
        codec, kind = self.input, type(value)
        # Bytes, on either side, are the encoded form. A 32-bit float rounds by request.
        if (
            codec is None
            or value is None
            or bytes in (kind, codec.base)
            or type_name == _codec.FLOAT
            or (kind is codec.annotation and kind in (str, int) and value != "")
        ):
            return type_name, _codec.encode(value, type_name)
        if type_name == _codec.BYTES and kind is str and not value and self.if_empty:
            type_name = _codec.STRING  # an empty body would select the default

        def body(json: bytes) -> bytes:
            is_text = codec.is_text and json.startswith(b'"')
            return from_json(json).encode() if is_text else json

        def read(json: bytes) -> Any:
            return self._decode(codec, type_name, body(json), True)

        try:
            if type_name not in _codec.PRIMITIVES:
                return type_name, body(codec.exact_json(value, read))
            data = _codec.encode(value, type_name)
            _exact.compare(value, codec.read_message(type_name, data))
            return type_name, data
        except ValueError as error:
            cause = _codec.explain(error)
            raise ValueError(f"cannot send to {self.name}: {cause}") from None

    def finish(self, ctx: Context, result: Any) -> None:
        """Records the state and the reply of an invocation that has returned."""
        if result is None:
            if not self.may_return_none:
                raise TypeError(f"{self.name} returned None, against its annotation")
        elif inspect.isawaitable(result):
            if inspect.iscoroutine(result):
                result.close()
            raise TypeError(f"{self.name} returned an awaitable; await it")
        elif self.output is None and not isinstance(result, Response):
            raise TypeError(f"{self.name} returned a value, against its annotation")
        elif ctx._invocation.get(_batch.FLAGS, 0) & _batch.AWAITS_REPLY:
            ctx._batch.effects.append(field(_batch.REPLY, self._reply(result)))
        if ctx._live:
            ctx._flush()

    def _reply(self, result: Any) -> bytes:
        is_plain = not isinstance(result, Response)
        response = Response(result) if is_plain else result
        body, headers = b"", {}
        if response.body is not None:
            codec = self.output if is_plain and self.output else _codec.ANY
            try:
                body, headers["content-type"] = codec.write_message(response.body)
            except ValueError as error:
                cause = _codec.explain(error)
                raise ValueError(
                    f"cannot encode {self.name}'s reply: {cause}"
                ) from None
        headers |= {name.lower(): text for name, text in response.headers.items()}
        if response.content_type:
            headers["content-type"] = response.content_type
        reply = integer(1, response.status) + field(2, body)
        for name, text in headers.items():
            reply += field(3, field(1, name.encode()) + field(2, text.encode()))
        return reply
