#!/bin/sh
# Installs Temporal's CLI and development server into the user cache, and prints the program's path.
# Run it only in a network namespace with only loopback, because it can contact the internet.
set -eu
version=1.7.0
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/weir-temporal-$version
if [ ! -x "$prefix/bin/temporal" ]; then
  command -v micromamba >/dev/null || { echo "install micromamba, or put Temporal's CLI $version in $prefix/bin" >&2; exit 1; }
  micromamba create -q -y -p "$prefix" -c conda-forge temporalio-cli=$version >&2
fi
echo "$prefix/bin/temporal"
