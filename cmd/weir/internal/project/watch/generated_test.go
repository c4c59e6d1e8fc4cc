package watch

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/fsnotify/fsnotify"
)

func TestOnlyACratesTargetFolderIsSkipped(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"Cargo.toml": {}, "target/debug/a": {}, "src/target/mod.rs": {}}); err != nil {
		t.Fatal(err)
	}
	w, err := New(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for folder, want := range map[string]bool{"target": false, "src/target": true} {
		path := filepath.Join(dir, folder)
		watched, counts := slices.Contains(w.notify.WatchList(), path), w.counts(fsnotify.Event{Name: path, Op: fsnotify.Create})
		if watched != want || counts != want {
			t.Errorf("%s: watched %t, its creation counts %t; want %t", folder, watched, counts, want)
		}
	}
}
