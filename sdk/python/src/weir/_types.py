"""Describes an application's functions, handlers and states for a deployment."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from weir import _schema, _state
from weir._handler import Handler


class Types:
    """The description of an application, and the hash that identifies it."""

    def __init__(self, functions: Mapping[str, Mapping[bytes, Handler]]) -> None:
        self.aliases: dict[_state.State, _schema.Aliases] = {}
        described: dict[str, Any] = {
            "functions": [
                {
                    "type": function,
                    "handlers": [_handler(*h) for h in sorted(handlers.items())],
                    "states": self._states(function),
                }
                for function, handlers in sorted(functions.items())
            ],
            "states": self._states(None),
        }
        digest = hashlib.sha256(_encode(described).encode()).hexdigest()[:16]
        self.hash, self.text = digest.encode(), _encode(described | {"hash": digest})

    def _states(self, function: str | None) -> list[dict[str, Any]]:
        states = []
        for state in _state.declared_for(function):
            entry: dict[str, Any] = {
                "name": state.name.decode(),
                "type": state.type.decode(),
            }
            self.aliases[state] = set()
            if state.codec.base is not bytes:
                entry["schema"], self.aliases[state] = _schema.describe(
                    state.codec, stored=True
                )
                if state.optional and state.is_json:
                    entry["optional"] = True
            states.append(entry)
        return states


def _handler(name: bytes, handler: Handler) -> dict[str, Any]:
    entry: dict[str, Any] = {"name": name.decode(), "access": handler.access}
    if handler.input and handler.input.base is not bytes:
        entry["input"] = _schema.describe(handler.input)[0]
        flags = {
            "text": handler.input.is_text,
            "optional": handler.nullable,
            "default": handler.if_empty is not None,
        }
        entry |= {flag: True for flag, is_set in flags.items() if is_set}
    return entry


def _encode(document: Any) -> str:
    return json.dumps(document, sort_keys=True, separators=(",", ":"))
