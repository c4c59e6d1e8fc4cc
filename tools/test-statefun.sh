#!/bin/sh
# Tests bin/weir with StateFun's Python, JavaScript and Java SDKs, and examples/risk.
# Needs Python 3, Node.js, JDK 25 and Maven. Arguments go to go test.
set -eu
cd "$(dirname "$0")/.."
version=3.3.0
sdks=${XDG_CACHE_HOME:-$HOME/.cache}/weir-statefun-$version
tests=tools/internal/e2e/statefun

if [ ! -f "$sdks/java/statefun-sdk-java-$version.jar" ]; then
  mkdir -p "$sdks"
  npm install --silent --no-audit --ignore-scripts --prefix "$sdks" apache-flink-statefun@$version
  (cd "$sdks" && mvn -q -B dependency:copy -Dartifact=org.apache.flink:statefun-sdk-java:$version -DoutputDirectory="$sdks/java")
fi
javac -cp "$sdks/java/*" -d "$sdks/java" $tests/testdata/Hop.java

# All tests but that of a new project share this environment. StateFun's SDK works with current
# protobuf, but asks for version 3.
[ -x "$sdks/.venv/bin/pip" ] || python3 -m venv "$sdks/.venv"
install="$sdks/.venv/bin/pip install --quiet --disable-pip-version-check --no-warn-conflicts"
(cd examples/risk && $install -r requirements.txt -r ../../sdk/python/tests/requirements.txt)
$install --no-deps apache-flink-statefun==$version

"$sdks/.venv/bin/ruff" check --quiet --no-cache --extend-select B,UP $tests/testdata
"$sdks/.venv/bin/ruff" format --quiet --no-cache --diff $tests/testdata
# The SDK has no type stubs, so its decorator is untyped.
"$sdks/.venv/bin/mypy" --cache-dir "$sdks/mypy" --strict --allow-untyped-decorators --ignore-missing-imports $tests/testdata

go test -vet=off -tags statefun -count=1 -timeout 9m "$@" ./$tests -args -sdks "$sdks"
