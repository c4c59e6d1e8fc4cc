package page

import (
	"fmt"
	"regexp"
)

// scenarios are the stored runs of `make bench`.
type scenarios []struct {
	Figures []struct {
		Metric string
		Value  number
	}
}

// Get returns the only figure whose metric matches a regular expression.
func (all scenarios) Get(pattern string) (number, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return 0, err
	}
	var found []number
	for _, s := range all {
		for _, f := range s.Figures {
			if re.MatchString(f.Metric) {
				found = append(found, f.Value)
			}
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("%q matches %d metrics, want 1", pattern, len(found))
	}
	return found[0], nil
}
