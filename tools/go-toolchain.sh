#!/bin/sh
# If Weir is not tested with the installed Go release, prints a GOTOOLCHAIN that selects one it is
# tested with. It explains the choice on standard error. internal/guest/stdpatch does the same for guests.
list=$(dirname "$0")/../internal/guest/gorelease/tested.txt
installed=$(go env GOVERSION 2>/dev/null) || exit 0 # the build reports it
case $installed in
*devel*) ;;
*) if grep -qF "$(expr "$installed" : '\(go1\.[0-9]*\)')." "$list"; then exit 0; fi ;;
esac

want=$(tail -n 1 "$list")
setting=$(go env GOTOOLCHAIN)
case ${setting#*+} in
auto | path)
  if GOTOOLCHAIN=$want+${setting#*+} go version >/dev/null; then
    echo "using $want, because Weir is not tested with $installed" >&2
    echo "$want+${setting#*+}"
    exit 0
  fi
  reason="no other toolchain is available; install $want from https://go.dev/dl"
  ;;
*) reason="GOTOOLCHAIN=$setting allows no other toolchain; set GOTOOLCHAIN=$want" ;;
esac
echo "warning: Weir is not tested with $installed, and $reason." \
  "Otherwise Go functions are slower, Go workflows are refused, and the tests of both fail." >&2
