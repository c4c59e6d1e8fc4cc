#!/bin/sh
# Builds the Python SDK's wheel from a new project's copy, installs it outside the checkout, lints it,
# and tests it, also against bin/weir. Needs Python 3.15. Arguments go to pytest; "bench" runs the benchmark.
set -eu
cd "$(dirname "$0")/.."
export WEIR_BIN="${WEIR_BIN:-$PWD/bin/weir}" PYTHONDONTWRITEBYTECODE=1
export WEIR_PREVIOUS_BIN="${WEIR_PREVIOUS_BIN:-$PWD/.cache/release-e2efe1b3/weir}" # 0.6.0; make test-python-mixed builds it
sdk=$PWD/sdk/python
cache=${XDG_CACHE_HOME:-$HOME/.cache}/weir-python
bin=$cache/venv/bin
pip="$bin/pip --quiet --disable-pip-version-check"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

[ -x "$bin/pip" ] || python3 -m venv "$cache/venv"
(cd "$work" && "$WEIR_BIN" new counter --lang python >/dev/null)
diff -r -x __pycache__ "$work/counter/weir-sdk-python/src" "$sdk/src"
cmp "$work/counter/run.sh" examples/risk/run.sh
$pip wheel --no-deps --wheel-dir "$work" "$work/counter/weir-sdk-python"
wheel=$(echo "$work"/*.whl)
$pip install --no-deps --force-reinstall "$wheel" apache-flink-statefun==3.3.0
$pip install --no-warn-conflicts -r "$sdk/tests/requirements.txt" "${wheel}[server]"
[ "${1:-}" != bench ] || { "$bin/python" "$sdk/tests/bench.py" 2>&1 | grep -E '^(RESULT|[A-Za-z]*Error)'; exit; }

rm -r "$work/counter/weir-sdk-python"
for source in "$sdk" "$work/counter" examples/risk; do
  (cd "$source" && "$bin/ruff" check --quiet --no-cache --extend-select B,UP)
  "$bin/ruff" format --quiet --no-cache --diff "$source"
done
mypy="$bin/mypy --cache-dir $cache/mypy --config-file $sdk/pyproject.toml"
$mypy "$sdk/src" "$sdk"/tests/*.py "$work/counter"
$mypy examples/risk

(cd "$work/counter" && "$bin/python" -m pytest -q -p no:cacheprovider)
"$bin/python" -m pytest -q -p no:cacheprovider -k "not 0.6.0" "$@" "$sdk/tests"
