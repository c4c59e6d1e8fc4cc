#!/bin/sh
# Tests the Avro and Protobuf formats of bin/weir against Apicurio Registry.
# Needs JDK 25 and Maven. Arguments go to go test.
set -eu
cd "$(dirname "$0")/.."
version=2.3.1.Final
dir=${XDG_CACHE_HOME:-$HOME/.cache}/weir-apicurio-$version
name=apicurio-registry-app

if [ ! -f "$dir/complete" ]; then
  mkdir -p "$dir"
  (cd "$dir" && mvn -q -B dependency:copy -Dartifact=io.apicurio:$name:$version:tar.gz:all -DoutputDirectory="$dir")
  tar -xzf "$dir/$name-$version-all.tar.gz" -C "$dir"
  rm "$dir/$name-$version-all.tar.gz"
  touch "$dir/complete"
fi
go test -tags e2e -count=1 -timeout 9m -run TestFormatsInAJob "$@" ./tools/internal/e2e/connectors -args -apicurio "$dir/$name-$version-runner.jar"
