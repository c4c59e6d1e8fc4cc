package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/weir-run/weir/internal/usererr"
)

// quiet is how long a folder must rest before its change counts: editors save in several steps, and a build in between
// would fail. It is a small part of the second in which a reload is promised.
const quiet = 60 * time.Millisecond

// maxWatched bounds the folders below the source that are watched: more is a sign of the wrong folder.
const maxWatched = 1000

// watcher tells when the source below a folder has changed. Hidden folders and files, and the files that builds make, do
// not count.
type watcher struct {
	folder string
	notify *fsnotify.Watcher
	tell   func(error)     // takes what is not watched, once weir dev runs
	full   bool            // it watches as many folders as it may, and that was told
	ignore map[string]bool // absolute paths of modules that are built; also what begins with one, as compilers' temporary files do
	own    []fs.FileInfo   // files that weir dev's output goes to: each line in them would have it deploy and write another
	data   []string        // folders that weir dev writes to
	said   *string         // the last line of its output, by which a copy is known, such as that of weir dev | tee log

	changed map[string]bool // files written to since the last build
	lost    bool            // others were too
	held    contents
}

// ignoreOwn leaves out the files behind streams, such as those of weir dev > log.
func (w *watcher) ignoreOwn(streams ...io.Writer) {
	for _, stream := range streams {
		if file, ok := stream.(*os.File); ok {
			if stat, err := file.Stat(); err == nil && stat.Mode().IsRegular() {
				w.own = append(w.own, stat)
			}
		}
	}
}

func watch(folder string, data ...string) (*watcher, error) {
	notify, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", folder, err)
	}
	w := &watcher{folder: folder, notify: notify, ignore: map[string]bool{}, data: data, said: new(string), changed: map[string]bool{}, held: contents{}}
	if err := w.add(folder); err != nil {
		_ = notify.Close() // the error before it is the one that counts
		return nil, err
	}
	clear(w.changed)
	return w, nil
}

// add watches a folder and all below it, and notes the files there, which may be older than the watch.
func (w *watcher) add(folder string) error {
	return filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // it was removed meanwhile; its parent's event tells
		}
		if !entry.IsDir() {
			w.note(fsnotify.Event{Name: path, Op: fsnotify.Create})
			return nil
		}
		if path != folder && (hiddenName(path) || slices.Contains(w.data, path)) {
			return fs.SkipDir
		}
		told := w.full
		if w.full = len(w.notify.WatchList()) >= maxWatched; w.full {
			if told {
				return fs.SkipAll
			}
			return usererr.New(fmt.Sprintf("%s contains more than %d folders", folder, maxWatched), "run weir dev in the folder of one function")
		}
		if err := w.notify.Add(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // as above
			return fmt.Errorf("watch %s: %w", path, err)
		}
		return nil
	})
}

// wait blocks until something has changed and rested. It returns ctx's error when that ends first. What was written while weir dev
// built may be the build's own work, and counts only if it is not as it was before; whoever saves a file later wants it built.
func (w *watcher) wait(ctx context.Context) error {
	building, rested := true, time.After(quiet)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-rested:
			if w.differs(building) {
				return nil
			}
			building = false
		case err := <-w.notify.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				return fmt.Errorf("watch: %w", err)
			}
			w.addLater(w.folder) // that folders were made may be among what is lost
			w.lost = true
			rested = time.After(quiet)
		case event := <-w.notify.Events:
			if !w.note(event) {
				continue
			}
			if event.Has(fsnotify.Create) {
				w.addLater(event.Name)
			}
			rested = time.After(quiet)
		}
	}
}

// note keeps in mind what has changed, if it counts.
func (w *watcher) note(event fsnotify.Event) bool {
	if !w.counts(event) {
		return false
	}
	if len(w.changed) < maxContents {
		w.changed[event.Name] = true
	} else {
		w.lost = true
	}
	return true
}

// differs says whether there is anything to build in what was written to.
func (w *watcher) differs(building bool) bool {
	differs := w.lost
	for path := range w.changed {
		if copies(path, *w.said) {
			if stat, err := os.Stat(path); err == nil {
				w.own = append(w.own, stat)
			}
		} else if w.held.differ(path) || !building {
			differs = true
		}
	}
	w.lost = false
	clear(w.changed)
	return differs
}

// addLater is add while weir dev runs, which goes on with what it can watch.
func (w *watcher) addLater(folder string) {
	if err := w.add(folder); err != nil {
		w.tell(err)
	}
}

func (w *watcher) counts(event fsnotify.Event) bool {
	for file := range w.ignore {
		if strings.HasPrefix(event.Name, file) {
			return false
		}
	}
	if slices.Contains(w.data, event.Name) {
		return false
	}
	if stat, err := os.Stat(event.Name); err == nil {
		for _, own := range w.own {
			if os.SameFile(stat, own) {
				return false
			}
		}
	}
	return event.Op != fsnotify.Chmod && !hiddenName(event.Name) && !strings.HasSuffix(event.Name, "~")
}

func hiddenName(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") }

func (w *watcher) close() error { return w.notify.Close() }
