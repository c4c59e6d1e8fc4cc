package deployplan

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
)

// changedRules describes each rule that a version gains or loses through its compatibility setting.
func changedRules(current, next *functions.Job) (notes []string) {
	for _, r := range rules.All {
		switch had, has := r.In(current), r.In(next); {
		case has && !had:
			notes = append(notes, fmt.Sprintf("new rule (compatibility %s): %s", r.Release, r.With))
		case had && !has:
			notes = append(notes, fmt.Sprintf("this rule no longer applies (compatibility %s): %s", r.Release, r.With))
		}
	}
	return notes
}
