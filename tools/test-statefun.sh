#!/bin/sh
# Tests bin/weir with StateFun's Python, JavaScript and Java SDKs, and lints the Python code.
# Needs Python 3, Node.js, JDK 17 and Maven. Arguments go to go test.
set -eu
cd "$(dirname "$0")/.."
version=3.3.0
sdks=${XDG_CACHE_HOME:-$HOME/.cache}/weir-statefun-$version
tests=tools/internal/e2e/statefun
example=examples/risk

if [ ! -f "$sdks/java/statefun-sdk-java-$version.jar" ]; then
  mkdir -p "$sdks"
  npm install --silent --no-audit --ignore-scripts --prefix "$sdks" apache-flink-statefun@$version
  (cd "$sdks" && mvn -q -B dependency:copy -Dartifact=org.apache.flink:statefun-sdk-java:$version -DoutputDirectory="$sdks/java")
fi
javac -cp "$sdks/java/*" -d "$sdks/java" $tests/testdata/Hop.java

# A new project installs itself beside the example's packages. All tests share that environment.
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
weir=${WEIR_BIN:-$PWD/bin/weir}
(cd "$project" && "$weir" new counter --lang python >/dev/null)
for file in service.py run.sh; do cmp "$project/counter/$file" $example/$file; done
printf '%s\n' ruff==0.14.0 mypy==1.18.2 | cat - "$project/counter/requirements.txt" $example/requirements.txt >"$sdks/requirements.txt"
(cd "$sdks" && sh "$project/counter/run.sh" -m pip list --disable-pip-version-check | grep -E '^(numpy|protobuf|pydantic) ')

for source in "$project/counter" $example $tests/testdata; do
  "$sdks/.venv/bin/ruff" check --quiet --no-cache --extend-select B,UP "$source"
  "$sdks/.venv/bin/ruff" format --quiet --no-cache --diff "$source"
  # The SDK has no type stubs, so its decorator is untyped.
  "$sdks/.venv/bin/mypy" --cache-dir "$sdks/mypy" --strict --allow-untyped-decorators --ignore-missing-imports "$source"
done

go test -vet=off -tags statefun -count=1 -timeout 9m "$@" ./$tests -args -sdks "$sdks"
