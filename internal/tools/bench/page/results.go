package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The directories of results, relative to the repository root.
const (
	// LocalDir receives every run. Git ignores it, so a run does not mark the next one's version as dirty.
	LocalDir = ".cache/results"
	// PublishedDir holds the runs that the results page shows.
	PublishedDir = "bench"
)

// Store writes a result as JSON, and creates the file's directory.
func Store(path string, result any) error {
	text, err := json.MarshalIndent(result, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	return nil
}

// results is the published set, as the template sees it.
type results struct {
	Commit, Machine string

	Six       MixRun
	JSON      JSONRun
	Nexmark   MixRun
	Postgres  PostgresRun
	Workflows WorkflowRun
	Temporal  *TemporalRun // nil if it was not measured
	Peers     peerRuns
	Scenarios scenarios

	files map[string][]byte
}

// load reads the published set from dir. All its runs must be of one commit and one machine.
func load(dir string) (*results, error) {
	r := &results{files: map[string][]byte{}}
	for name, into := range map[string]any{
		"peers-six.json": &r.Six, "peers-json.json": &r.JSON, "peers-nexmark.json": &r.Nexmark, "peers-postgres.json": &r.Postgres,
		"peers-workflows.json": &r.Workflows, "peers.json": &r.Peers, "results.json": &r.Scenarios,
	} {
		path := filepath.Join(dir, name)
		text, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(text, into)
		}
		if err == nil {
			err = r.checkOrigin(text)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w; run make bench-publish", path, err)
		}
		r.files[name] = text
	}
	return r, r.loadTemporal(dir)
}

// loadTemporal reads the comparison with Temporal. Its table names its own commit and machine, so
// it can be published without the others.
func (r *results) loadTemporal(dir string) error {
	const name = "peers-temporal.json"
	text, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = errors.Join(json.Unmarshal(text, &r.Temporal), new(results).checkOrigin(text))
	}
	if err != nil {
		return fmt.Errorf("read %s in %s: %w", name, dir, err)
	}
	r.files[name] = text
	return nil
}

// checkOrigin compares a file's run, or list of runs, with the first run that was read.
func (r *results) checkOrigin(text []byte) error {
	runs := make([]struct{ Versions, Machine string }, 1)
	if json.Unmarshal(text, &runs[0]) != nil {
		if err := json.Unmarshal(text, &runs); err != nil {
			return err
		}
	}
	for _, run := range runs {
		commit := versionOf("weir", run.Versions)
		if r.Commit == "" {
			r.Commit, r.Machine = commit, run.Machine
		}
		switch {
		case commit == "" || commit == unknownVersion || strings.HasSuffix(commit, "-dirty"):
			return fmt.Errorf("version %q is not a clean commit", commit)
		case commit != r.Commit:
			return fmt.Errorf("the figures come from more than one commit: %s and %s", r.Commit, commit)
		case run.Machine != r.Machine:
			return fmt.Errorf("the figures come from more than one machine: %q and %q", r.Machine, run.Machine)
		}
	}
	return nil
}

// versionOf extracts a system's version from a list such as "weir 5cace9d, Apache Kafka 4.1.1".
func versionOf(system, versions string) string {
	_, rest, _ := strings.Cut(versions, system+" ")
	version, _, _ := strings.Cut(rest, ",")
	return version
}
