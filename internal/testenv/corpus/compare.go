package corpus

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// difference is a row whose outcome is not the one that a release had.
type difference struct {
	id      string
	row     int
	release string
	pinned  bool // the job had that release as its compatibility setting
	now     string
	was     map[string]string // by release
}

// reason explains some differences from one release.
type reason struct {
	release string
	cases   string // a pattern for the IDs
	applies func(difference) bool
	why     string
}

// Compare returns an error for each difference from a recording that has no reason, and for each
// reason that explains nothing. today has the results for each compatibility setting.
func Compare(today map[string]Results) error {
	history, err := recorded()
	if err != nil {
		return err
	}
	var all []difference
	for _, release := range releases {
		for _, c := range Cases(release.version) {
			if len(history[release.version][c.id()]) != len(c.rows) {
				return fmt.Errorf("%s has no recording from %s; run make corpus", c.id(), release.version)
			}
			all = append(all, differences(c.id(), release.version, history, today)...)
		}
	}
	return explain(all, reasons)
}

func differences(id, release string, history, today map[string]Results) (all []difference) {
	for _, setting := range []string{"", release} {
		for row, now := range today[setting][id] {
			d := difference{id, row, release, setting != "", now, map[string]string{}}
			for version, results := range history {
				if row < len(results[id]) {
					d.was[version] = results[id][row]
				}
			}
			if now != d.was[release] {
				all = append(all, d)
			}
		}
	}
	return all
}

func explain(all []difference, reasons []reason) error {
	var problems []error
	for _, r := range reasons {
		cases, before := regexp.MustCompile(r.cases), len(all)
		all = slices.DeleteFunc(all, func(d difference) bool { return d.release == r.release && cases.MatchString(d.id) && r.applies(d) })
		if len(all) == before {
			problems = append(problems, fmt.Errorf("remove the unused reason %q", r.why))
		}
	}
	for _, d := range all {
		problems = append(problems, fmt.Errorf("%s, row %d: %s differs from %s (pinned: %t) without a reason; recorded: %v", d.id, d.row, d.now, d.release, d.pinned, d.was))
	}
	return errors.Join(problems...)
}
