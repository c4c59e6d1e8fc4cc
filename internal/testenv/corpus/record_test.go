//go:build record

package corpus

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var builds = flag.String("record", "", "rewrite the recordings with the builds of releases in this directory")

func TestRecord(t *testing.T) {
	var previous Results
	for _, release := range releases {
		dir := filepath.Join(*builds, "release-"+release.commit)
		guest, err := os.ReadFile(filepath.Join(dir, "corpus.wasm"))
		check(t, err)
		results := Start(t, filepath.Join(dir, "weir"), guest, Cases(release.version)).Run("")
		check(t, os.WriteFile(recordingPath(release.version), results.encode(previous), 0o644))
		previous = results
	}
}

// encode returns a line for each case whose outcomes differ from those of the previous release.
func (r Results) encode(previous Results) (text []byte) {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		if !slices.Equal(r[id], previous[id]) {
			text = fmt.Appendf(text, "%s\t%s\n", id, strings.Join(r[id], "\t"))
		}
	}
	return text
}
