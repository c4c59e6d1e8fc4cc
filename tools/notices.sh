#!/bin/sh
# Prints the licenses and notices of everything that a Go program links or embeds, and fails if a
# package has none. The arguments are those of go list.
set -eu

# files prints "title|path" for the license files in a package's folder and its parents.
files() {
  module=$1 top=$2 folder=$3 found=false
  while :; do
    for file in "$folder"/LICEN[CS]E* "$folder"/[Ll]icen[cs]e* "$folder"/COPYING* "$folder"/NOTICE* "$folder"/PATENTS*; do
      [ -f "$file" ] && [ ! -L "$file" ] && [ "${file##*.}" != go ] || continue
      echo "$module: ${file#"$top"/}|$file"
      found=true
    done
    [ "$folder" != "$top" ] || break
    folder=${folder%/*}
  done
  $found || { echo "notices: $module has no license file for $3" >&2; exit 1; }
}

# One line for each package and each embedded file, whose folder may have its own license.
sources=$(go list -deps -f '{{with .Module}}{{$line := printf "%s %s|%s|%s" .Path (or .Version "(embedded)") .Dir $.Dir}}
{{- println $line}}{{range $.EmbedFiles}}{{$line}}/{{println .}}{{end}}{{end}}' "$@")
licenses=$(echo "$sources" | while IFS='|' read -r module top path; do files "$module" "$top" "$path"; done)
# Some distributions remove LICENSE from GOROOT. The Go project's modules have the same text.
go_license=$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE

echo "Weir includes the following third-party software."
printf '%s\n' "Go runtime and standard library: LICENSE|$go_license" "$licenses" |
  grep -vF '(embedded): LICENSE|' | LC_ALL=C sort -u | while IFS='|' read -r title file; do
  printf '\n======== %s\n\n' "$title"
  cat "$file"
done
