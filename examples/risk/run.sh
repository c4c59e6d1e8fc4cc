#!/bin/sh
# Starts the function's service, or runs Python with the given arguments.
# Installs requirements.txt into .venv first if it has changed.
set -e
if ! cmp -s requirements.txt .venv/requirements.txt; then
  echo "installing requirements.txt into .venv"
  python3 -m venv .venv
  install=".venv/bin/python -m pip install --quiet --disable-pip-version-check --no-warn-conflicts"
  $install -r requirements.txt
  # The SDK works with current protobuf, but asks for version 3, which many packages exclude.
  $install --no-deps apache-flink-statefun==3.3.0
  cp requirements.txt .venv/
fi
exec .venv/bin/python -B -u "${@:-main.py}"
