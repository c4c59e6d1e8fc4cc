package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestPreparedModulesAreASeriesOfTheirOwn(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"cache/prepared/a@1", "cache/prepared/a@2", "cache/temp/left"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	m, err := measureDirectory(dir)
	if err != nil || m[preparedModules] != 2 || m[diskFiles] != 5 {
		t.Errorf("got %v, %v; want 2 prepared modules, and 4 folders and 1 other file", m, err)
	}
}
