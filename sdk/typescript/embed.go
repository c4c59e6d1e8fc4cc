// Package typescript embeds the TypeScript SDK and its JavaScript engine in the weir binary.
package typescript

import (
	"embed"
	"io/fs"
)

//go:embed src runtime engine/dist
var files embed.FS

// Files returns three folders: src, the package @weir/sdk that projects get a copy of; runtime,
// the code that is bundled with every function; and engine/dist, the built engine and polyfills.
func Files() fs.FS { return files }
