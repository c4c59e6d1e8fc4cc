#!/bin/sh
# Tests bin/weir with StateFun's Python, JavaScript and Java SDKs, and lints the Python code.
# Needs Python 3, Node.js, JDK 17 and Maven. Arguments go to go test.
set -eu
cd "$(dirname "$0")/.."
version=3.3.0
sdks=${XDG_CACHE_HOME:-$HOME/.cache}/weir-statefun-$version
tests=tools/internal/e2e/statefun
scaffold=cmd/weir/internal/project/scaffold/python

if ! cmp -s $scaffold/requirements.txt.tmpl "$sdks/venv/requirements.txt"; then
  python3 -m venv "$sdks/venv"
  "$sdks/venv/bin/pip" install -q -r $scaffold/requirements.txt.tmpl ruff==0.14.0 mypy==1.18.2
  npm install --silent --no-audit --ignore-scripts --prefix "$sdks" apache-flink-statefun@$version
  (cd "$sdks" && mvn -q -B dependency:copy -Dartifact=org.apache.flink:statefun-sdk-java:$version -DoutputDirectory="$sdks/java")
  cp $scaffold/requirements.txt.tmpl "$sdks/venv/requirements.txt"
fi
javac -cp "$sdks/java/*" -d "$sdks/java" $tests/testdata/Hop.java

cp $scaffold/main.py.tmpl "$sdks/main.py"
"$sdks/venv/bin/ruff" check --no-cache "$sdks/main.py" $tests/testdata/hop.py
"$sdks/venv/bin/mypy" --cache-dir "$sdks/mypy" --disallow-untyped-defs --ignore-missing-imports "$sdks/main.py" $tests/testdata/hop.py

go test -vet=off -tags statefun -count=1 -timeout 9m "$@" ./$tests -args -sdks "$sdks"
