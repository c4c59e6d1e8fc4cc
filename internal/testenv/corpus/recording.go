package corpus

import (
	"embed"
	"maps"
	"strings"
)

// The outcomes of a row without output. The wording of errors is not recorded.
const (
	dropped = "-"  // by the filter
	failed  = "!"  // it is a dead letter
	refused = "!!" // the deployment failed
)

// releases are in order.
var releases = []struct{ version, commit string }{
	{"0.1.0", "956d86a6"}, {"0.2.0", "0aea85b1"}, {"0.3.0", "89cca49c"}, {"0.4.0", "316b0c7a"}, {"0.5.0", "edcab2af"},
	{"0.6.0", "e2efe1b3"},
}

// Results has the outcome of each row, by the ID of its case.
type Results map[string][]string

//go:embed testdata/*.tsv
var recordings embed.FS

func recordingPath(version string) string { return "testdata/" + version + ".tsv" }

// recorded returns the results of each release.
func recorded() (map[string]Results, error) {
	all, results := map[string]Results{}, Results{}
	for _, release := range releases {
		text, err := recordings.ReadFile(recordingPath(release.version))
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
			results[fields[0]] = fields[1:]
		}
		all[release.version] = maps.Clone(results)
	}
	return all, nil
}
