"""`python -m weir describe main:app` prints an application's types for weir deploy."""

import importlib
import sys

from weir._app import App


def main(arguments: list[str]) -> None:
    if len(arguments) != 2 or arguments[0] != "describe" or ":" not in arguments[1]:
        sys.exit("usage: python -m weir describe MODULE:APP, such as main:app")
    module, _, name = arguments[1].partition(":")
    App._describing = True
    app = getattr(importlib.import_module(module), name, None)
    if not isinstance(app, App):
        sys.exit(f"{arguments[1]} is not a weir.App")
    print("\n" + app._types.text)  # the import may have left a line unfinished


if __name__ == "__main__":
    main(sys.argv[1:])
