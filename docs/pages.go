// Package docs carries the pages of this folder in the binary, for who has nothing else: weir help prints them.
//
// It hides that they are files. Pages hold what the files held when the binary was built. It does not know Markdown.
package docs

import "embed"

// Pages are the files of this folder, by name: errors.md.
//
//go:embed *.md internals/*.md
var Pages embed.FS

// Moved has a line "old current" for each page or page#heading of a release that has moved. An
// entry without a heading covers the whole page.
//
//go:embed moved.txt
var Moved string
