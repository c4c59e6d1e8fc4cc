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

	Six                              MixRun
	More, State, Zipf, Cluster, Disk *MixRun // nil if not measured
	JSON                             JSONRun
	Nexmark                          MixRun
	Postgres                         PostgresRun
	Workflows                        WorkflowRun
	Temporal                         *TemporalRun // nil if it was not measured
	Density                          *DensityRun  // likewise
	Latency                          *LatencyRun  // likewise
	Steady                           *SteadyRun   // likewise
	Peers                            peerRuns
	Scenarios                        scenarios

	files map[string][]byte
}

// load reads the published set from dir. Its runs must be of one commit and one machine, except for
// those whose tables name their own.
func load(dir string) (*results, error) {
	r := &results{files: map[string][]byte{}}
	for name, file := range map[string]struct {
		into                any
		ownOrigin, optional bool
	}{
		"peers-nexmark.json":   {into: &r.Nexmark},
		"peers-postgres.json":  {into: &r.Postgres},
		"peers-workflows.json": {into: &r.Workflows},
		"peers.json":           {into: &r.Peers},
		"results.json":         {into: &r.Scenarios},
		"peers-six.json":       {into: &r.Six, ownOrigin: true},
		"peers-json.json":      {into: &r.JSON, ownOrigin: true},
		"peers-state.json":     {into: &r.State, ownOrigin: true, optional: true},
		"peers-zipf.json":      {into: &r.Zipf, ownOrigin: true, optional: true},
		"peers-more.json":      {into: &r.More, ownOrigin: true, optional: true},
		"peers-cluster.json":   {into: &r.Cluster, ownOrigin: true, optional: true},
		"peers-disk.json":      {into: &r.Disk, ownOrigin: true, optional: true},
		"peers-density.json":   {into: &r.Density, ownOrigin: true, optional: true},
		"peers-latency.json":   {into: &r.Latency, ownOrigin: true, optional: true},
		"peers-steady.json":    {into: &r.Steady, ownOrigin: true, optional: true},
		"peers-temporal.json":  {into: &r.Temporal, ownOrigin: true, optional: true},
	} {
		path, origin := filepath.Join(dir, name), r
		if file.ownOrigin {
			origin = new(results)
		}
		text, err := os.ReadFile(path)
		if file.optional && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = json.Unmarshal(text, file.into)
		}
		if err == nil {
			err = origin.checkOrigin(text)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w; run make bench-publish", path, err)
		}
		r.files[name] = text
	}
	return r, nil
}

// Origin returns a line that names a run's commit, machine and Flink version, unless they are the page's.
func (r *results) Origin(versions, machine string) string {
	commit := versionOf("weir", versions)
	if commit == r.Commit && machine == r.Machine {
		return ""
	}
	if flink := versionOf("Flink", versions); flink != "" && flink != versionOf("Flink", r.Nexmark.Versions) {
		machine += ", with Flink " + flink
	}
	return fmt.Sprintf("\nThis table is from commit %s, on %s.", commit, machine)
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
