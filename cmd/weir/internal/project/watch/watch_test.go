package watch

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fsnotify/fsnotify"
)

func TestDevDoesNotTakeItsOwnOutputForAChange(t *testing.T) {
	dir := t.TempDir()
	w, err := New(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main"), 0o644); err != nil {
		t.Fatal(err)
	}
	w.IgnoreOutput(new(string), log, new(bytes.Buffer))
	for name, want := range map[string]bool{"log": false, "main.go": true, "gone.go": true} {
		if got := w.counts(fsnotify.Event{Name: filepath.Join(dir, name), Op: fsnotify.Write}); got != want {
			t.Errorf("a write to %s counts: %t", name, got)
		}
	}
}

func TestDevDoesNotBuildAgainForWhatABuildWrites(t *testing.T) {
	dir := t.TempDir()
	state := filepath.Join(dir, "state")
	if err := os.Mkdir(state, 0o755); err != nil {
		t.Fatal(err)
	}
	w, err := New(dir, state)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if got := w.notify.WatchList(); len(got) != 1 {
		t.Errorf("it watches %q, with the folder that it writes to", got)
	}
	*w.lastLine = "  broken    waiting for a change in counter"
	for n, step := range []struct {
		file, content string
		building      bool
		want          bool
	}{
		{"made.go", "package main", true, true}, // it may have been saved meanwhile
		{"made.go", "package main", true, false},
		{"made.go", "package main // saved", true, true},
		{"made.go", "package main // saved", false, true}, // somebody wants it built again
		{"dev.log", "weir dev | tee dev.log\n" + *w.lastLine + "\n", false, false},
		{"dev.log", "more", false, false},
	} {
		if err := os.WriteFile(filepath.Join(dir, step.file), []byte(step.content), 0o644); err != nil {
			t.Fatal(err)
		}
		w.note(fsnotify.Event{Name: filepath.Join(dir, step.file), Op: fsnotify.Write})
		if got := w.differs(step.building); got != step.want {
			t.Errorf("step %d, %s: to be built %t, want %t", n, step.file, got, step.want)
		}
	}
}

func TestDevGoesOnAfterMoreChangesThanItCanWatch(t *testing.T) {
	dir, many := t.TempDir(), t.TempDir()
	w, err := New(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var told []string
	w.OnError = func(err error) { told = append(told, err.Error()) }
	lost := make(chan struct{})
	go func() {
		defer close(lost)
		w.notify.Errors <- fsnotify.ErrEventOverflow
	}()
	if err := w.Wait(t.Context()); err != nil {
		t.Errorf("after lost events: %v", err)
	}
	<-lost
	for n := range maxWatched {
		if err := os.Mkdir(filepath.Join(many, strconv.Itoa(n)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(many, filepath.Join(dir, "modules")); err != nil {
		t.Fatal(err)
	}
	if err := w.Wait(t.Context()); err != nil {
		t.Errorf("after many folders: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := w.Wait(t.Context()); err != nil {
		t.Errorf("after a change in the folder: %v", err)
	}
	if len(told) != 1 || !strings.Contains(told[0], "more than 1000 folders") {
		t.Errorf("told %q", told)
	}
}

func TestTouchCountsButChmodDoesNot(t *testing.T) {
	file := filepath.Join(t.TempDir(), "main.ts")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for age, want := range map[time.Duration]bool{time.Hour: true, -time.Hour: false} {
		w := Watcher{built: time.Now().Add(-age)}
		if got := w.counts(fsnotify.Event{Name: file, Op: fsnotify.Chmod}); got != want {
			t.Errorf("a file modified %v after the build counts: %t", age, got)
		}
	}
}
