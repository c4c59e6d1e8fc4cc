package fileio

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// maxGlobEntries limits the directory entries that a pattern visits. With a cycle of symbolic
// links, each wildcard multiplies their number.
const maxGlobEntries = 500_000

// directoryEntries is what opening a directory counts as.
const directoryEntries = 10

var errWideGlob = fmt.Errorf("the pattern searches more than %d directory entries; use fewer wildcards", maxGlobEntries)

// glob is filepath.Glob with a budget of directory entries.
func glob(pattern string, budget *int) (paths []string, err error) {
	if !strings.ContainsAny(pattern, `*?[\`) {
		return filepath.Glob(pattern)
	}
	parent, name := filepath.Split(pattern)
	dirs, err := glob(filepath.Clean(parent), budget)
	for _, dir := range dirs {
		names := readNames(dir, *budget+1)
		if *budget -= directoryEntries + len(names); *budget < 0 {
			return nil, errWideGlob
		}
		for _, candidate := range names {
			if matches, _ := filepath.Match(name, candidate); matches { // validated with the job
				paths = append(paths, filepath.Join(dir, candidate))
			}
		}
	}
	return paths, err
}

// readNames returns up to limit sorted names. As in filepath.Glob, an unreadable directory is empty.
func readNames(path string, limit int) []string {
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(limit)
	slices.Sort(names)
	return names
}
