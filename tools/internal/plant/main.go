// Command plant applies the deliberate bugs of the simulation to copies of source files, and prints
// the path of an overlay file for go test. It runs in the repository's root:
//
//	go test -tags planted -overlay "$(go run ./tools/internal/plant)" ./runtime/internal/sim
//
// Each bug is guarded by planted.Is, so one binary contains all of them. A patch that no longer
// matches exactly one place is an error.
//
// With -features, it plants the bugs of features.txt instead, and checks that the test named for each
// one fails. Further arguments select bugs by name.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	patchFile     = "runtime/internal/sim/testdata/planted.txt"
	outputDir     = ".cache/planted"
	plantedImport = `"github.com/weir-run/weir/internal/base/planted"`
)

// hunk replaces consecutive lines of a file. Indentation is ignored.
type hunk struct {
	file          string
	line          int // in the patch file
	before, after []string
}

func main() {
	features := flag.Bool("features", false, "check that the tests catch the bugs in "+featureFile)
	flag.Parse()
	var err error
	if *features {
		err = checkFeatures(flag.Args())
	} else {
		err = run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "plant:", err)
		os.Exit(1)
	}
}

func run() error {
	patches, err := os.ReadFile(patchFile)
	if err != nil {
		return err
	}
	files, err := plant(string(patches), plantedImport, os.ReadFile)
	if err != nil {
		return fmt.Errorf("%s: %w", patchFile, err)
	}
	path, err := writeOverlay(outputDir, files)
	fmt.Println(path)
	return err
}

// writeOverlay writes the patched files to dir, and returns the path of their overlay file.
func writeOverlay(dir string, files map[string]string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, source := range files {
		replace[name] = filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(replace[name], []byte(source), 0o644); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o644)
}

// plant returns the patched source of every file that the patches name, with an added import.
func plant(patches, imported string, read func(string) ([]byte, error)) (map[string]string, error) {
	files := map[string]string{}
	var errs []error
	for _, h := range parse(patches) {
		var err error
		if files[h.file] == "" {
			var source []byte
			source, err = read(h.file)
			files[h.file] = withImport(string(source), imported)
		}
		if err == nil {
			files[h.file], err = h.apply(files[h.file])
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w; update the patch to the current code", h.line, err))
		}
	}
	return files, errors.Join(errs...)
}

func parse(patches string) (hunks []hunk) {
	for n, line := range strings.Split(patches, "\n") {
		if file, ok := strings.CutPrefix(line, "@@ "); ok {
			hunks = append(hunks, hunk{file: file, line: n + 1})
		} else if line != "" && len(hunks) > 0 {
			h := &hunks[len(hunks)-1]
			if line[0] != '+' {
				h.before = append(h.before, line[1:])
			}
			if line[0] != '-' {
				h.after = append(h.after, line[1:])
			}
		}
	}
	return hunks
}

func (h hunk) apply(source string) (string, error) {
	lines := strings.Split(source, "\n")
	same := func(a, b string) bool { return slices.Equal(strings.Fields(a), strings.Fields(b)) }
	var places []int
	for i := 0; i+len(h.before) <= len(lines); i++ {
		if slices.EqualFunc(lines[i:i+len(h.before)], h.before, same) {
			places = append(places, i)
		}
	}
	if len(places) != 1 {
		return source, fmt.Errorf("the patch matches %d places in %s", len(places), h.file)
	}
	return strings.Join(slices.Replace(lines, places[0], places[0]+len(h.before), h.after...), "\n"), nil
}

// withImport adds an import on the line of the package clause.
func withImport(source, imported string) string {
	lines := strings.Split(source, "\n")
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "package ") })
	if at >= 0 && !strings.Contains(source, imported) {
		lines[at] += "; import " + imported
	}
	return strings.Join(lines, "\n")
}
