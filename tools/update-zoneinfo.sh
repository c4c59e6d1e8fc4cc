#!/bin/sh
# Replaces the time zones of calendar windows and TypeScript functions by the latest IANA release, as compiled in Python's
# tzdata package. The data is in the public domain. Needs Python 3 with pip, and Node.js, from
# which it takes the English names of the zones.
set -eu
cd "$(dirname "$0")/../sdk/zoneinfo"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m pip install --quiet --target "$work" tzdata
PYTHONPATH=$work python3 - "$work" <<'PYTHON'
import pathlib, sys, tzdata, zipfile

work = pathlib.Path(sys.argv[1])
with zipfile.ZipFile(work / "zoneinfo.zip", "w") as archive:
    for name in sorted((work / "tzdata/zones").read_text().split()):
        archive.writestr(zipfile.ZipInfo(name), (work / "tzdata/zoneinfo" / name).read_bytes())
pathlib.Path("VERSION").write_text(tzdata.IANA_VERSION + "\n")
PYTHON
gzip -9n <"$work/zoneinfo.zip" >zoneinfo.zip.gz

cd ../typescript
[ -d node_modules ] || npm ci --ignore-scripts
LC_ALL=C sort "$work/tzdata/zones" | npx tsx tools/zone-names.ts >"$work/names.json"
gzip -9n <"$work/names.json" >../../internal/guest/stdhost/zonenames.json.gz
