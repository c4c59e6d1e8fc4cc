// Package docs embeds the manual in the binary, for weir help.
package docs

import "embed"

// Pages has the guides at its root, and the folders reference and internals. No two pages have the
// same file name, because weir help finds a page by that name alone.
//
//go:embed *.md reference/*.md internals/*.md
var Pages embed.FS

// Moved has a line "old current" for each page or page#heading of a release that has moved. An
// entry without a heading covers the whole page.
//
//go:embed moved.txt
var Moved string
