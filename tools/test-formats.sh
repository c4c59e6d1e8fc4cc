#!/bin/sh
# Compares the Avro and Protobuf codecs with Python's fastavro and protobuf, and lints the Python
# code. Needs Python 3.15. SEED selects other random schemas and values.
set -eu
cd "$(dirname "$0")/../router/internal/registry"
venv=${XDG_CACHE_HOME:-$HOME/.cache}/weir-formats

if ! cmp -s testdata/requirements.txt "$venv/requirements.txt"; then
  python3 -m venv "$venv"
  "$venv/bin/pip" install -q --no-compile -r testdata/requirements.txt
  cp testdata/requirements.txt "$venv"
fi
"$venv/bin/ruff" check --no-cache testdata
"$venv/bin/mypy" --cache-dir "$venv/mypy" --disallow-untyped-defs --ignore-missing-imports testdata/interop.py

go test -vet=off -tags formats -count=1 -v -run TestPythonLibraries . -args -python "$venv/bin/python" -seed "${SEED:-1}"
