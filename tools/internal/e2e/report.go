package main

import (
	"cmp"
	"os"
	"path/filepath"
)

// chaosReport is the default path of the report. Git ignores it.
const chaosReport = ".cache/chaos.md"

// writeReport writes to the path of -report, or to a default path.
func (o *options) writeReport(defaultPath string, text []byte) error {
	path := cmp.Or(o.report, defaultPath)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	say("writing the report to %s", path)
	return os.WriteFile(path, text, 0o600)
}
