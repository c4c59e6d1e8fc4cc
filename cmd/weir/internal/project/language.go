package project

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
)

// language is what the CLI knows about the projects of one SDK.
type language struct {
	name   string // the value of --lang, and its folder in scaffold
	marker string // the file that identifies a project
	// sdkName, if set, must occur in the marker file before a module listed in module.yaml is
	// rebuilt. This protects modules that are built by hand, without the SDK.
	sdkName string
	// importsSDK, if set, looks for the SDK beyond the marker file.
	importsSDK func(folder string) bool
	generated  string // a folder next to the marker that holds no source
	// egressOptions are more lines for the scaffold's Kafka egress, each after a newline.
	egressOptions string
	// copySDK writes the SDK into a folder that does not exist yet.
	copySDK func(folder string) error
	// build compiles the project in folder to file. Both paths are absolute.
	build func(ctx context.Context, environ []string, folder, file string) (warning string, err error)
}

// withoutWarning adapts a build function that has no warnings.
func withoutWarning(build func(context.Context, []string, string, string) error) func(context.Context, []string, string, string) (string, error) {
	return func(ctx context.Context, environ []string, folder, file string) (string, error) {
		return "", build(ctx, environ, folder, file)
	}
}

// languages are in order of precedence, for a folder with several markers.
var languages = []*language{
	&golang,
	&rust,
	&typescript,
}

// python has only a scaffold, because remote functions are not built.
var python = language{name: "python"}

// Languages returns the names of the languages that compile to WASM.
func Languages() (names []string) {
	for _, l := range languages {
		names = append(names, l.name)
	}
	return names
}

// markers lists the marker files for a message.
func markers() string {
	var names []string
	for _, l := range languages {
		names = append(names, l.marker)
	}
	return oneOf(names)
}

func oneOf(names []string) string {
	last := len(names) - 1
	return strings.TrimPrefix(strings.Join(names[:last], ", ")+" or "+names[last], " or ")
}

// detect returns the language of the project in folder, or nil.
func detect(folder string) *language {
	for _, l := range languages {
		if l.marks(folder) {
			return l
		}
	}
	return nil
}

func (l *language) marks(folder string) bool {
	stat, err := os.Stat(filepath.Join(folder, l.marker))
	return err == nil && stat.Mode().IsRegular()
}

// usesSDK reports whether folder holds a project that is written with a Weir SDK.
func usesSDK(folder string) bool {
	l := detect(folder)
	if l == nil {
		return false
	}
	if _, err := os.Stat(filepath.Join(folder, sdkFolder)); err == nil {
		return true
	}
	text, _ := os.ReadFile(filepath.Join(folder, l.marker)) // an unreadable file names no SDK
	return bytes.Contains(text, []byte(l.sdkName)) || l.importsSDK != nil && l.importsSDK(folder)
}

// IsGenerated reports whether path is a project's folder of build output or installed packages.
func IsGenerated(path string) bool {
	for _, l := range languages {
		if filepath.Base(path) == l.generated && l.marks(filepath.Dir(path)) {
			return true
		}
	}
	return filepath.Base(path) == "__pycache__"
}
