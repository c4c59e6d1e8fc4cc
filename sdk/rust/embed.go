// Package rust embeds the source of the Rust SDK, which scaffolded projects get a copy of.
package rust

import (
	"embed"
	"io/fs"
)

//go:embed Cargo.toml rustfmt.toml src
var source embed.FS

// Source returns the crate weir-sdk.
func Source() fs.FS { return source }
