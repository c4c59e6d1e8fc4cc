package project

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/weir-run/weir/internal/base/yamlfile"
	"github.com/weir-run/weir/internal/command/hostenv"
)

// DocumentName is the file that describes a job.
const DocumentName = "module.yaml"

var (
	documentNames = regexp.MustCompile(`(?i)^module\.ya?ml$`)
	// configNames includes the suffix that some Windows editors add.
	configNames = regexp.MustCompile(`(?i)^[^.].*\.ya?ml(\.txt)?$|^module\.json$`)
	jobKinds    = regexp.MustCompile(`weir\.v1/|io\.statefun\.`)
)

// findDocument returns the path of the module.yaml or module.yml in folder, or "" if there is none.
// It warns of every other file that the user could expect to be read in its place.
func findDocument(folder string) (path string, warnings []string, err error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return "", nil, fmt.Errorf("look for %s: %w", DocumentName, err)
	}
	var documents, others []string
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == DocumentName:
			documents = slices.Insert(documents, 0, name)
		case documentNames.MatchString(name):
			documents = append(documents, name)
		case configNames.MatchString(name):
			others = append(others, name)
		}
	}
	if len(documents) > 0 {
		for _, name := range documents[1:] {
			warnings = append(warnings, fmt.Sprintf("%s is ignored because %s exists; remove one of them", name, documents[0]))
		}
		return filepath.Join(folder, documents[0]), warnings, nil
	}
	for _, name := range others {
		if describesJob(filepath.Join(folder, name)) {
			warnings = append(warnings, fmt.Sprintf("%s is ignored; rename it to %s, or pass it to weir deploy --file", name, DocumentName))
		}
	}
	return "", warnings, nil
}

// describesJob reports whether a file looks like a module.yaml, in UTF-8 or UTF-16.
func describesJob(path string) bool {
	if stat, err := os.Stat(path); err != nil || !stat.Mode().IsRegular() {
		return false
	}
	text, err := hostenv.ReadFile(path, yamlfile.MaxBytes)
	return err == nil && jobKinds.Match(bytes.ReplaceAll(text, []byte{0}, nil))
}
