package model

import (
	"cmp"
	"strings"
	"testing"
	"time"
)

func TestRowStartsAtAnyVersionAndThenHasEveryChange(t *testing.T) {
	for messages, want := range map[string]string{
		"r 0 1,u 1 2,d 2 0,c 0 3,u 3 4": "",
		"r 0 2,d 2 0,c 0 3,u 3 4":       "",
		"c 0 3,u 3 4":                   "",
		"r 0 4":                         "",
		"r 0 3":                         "missing results",
		"r 0 5":                         "cannot start",
		"r 0 0":                         "cannot start",
		"c 0 1":                         "cannot start",
		"u 3 4":                         "cannot start",
		"r 0 1,d 2 0":                   `want "u 1 2"`,
		"r 0 1,r 0 2":                   `want "u 1 2"`,
		"r 0 1,u 0 2":                   `want "u 1 2"`,
		"r 0 1,u 1 2,u 1 2":             `want "d 2 0"`,
		"r 0 4,u 3 4":                   "duplicated",
	} {
		t.Run(messages, func(t *testing.T) {
			m := New()
			for _, price := range []int64{1, 2, 0, 3, 4} {
				m.SetPrice("7", price)
			}
			wantError(t, m.Missing(time.Now()), "row change 7")
			wantError(t, m.Observe(Result{Kind: RowChange, ID: "-1", Value: "c 0 1"}), "unexpected")
			var err error
			for message := range strings.SplitSeq(messages, ",") {
				err = cmp.Or(err, m.Observe(Result{Kind: RowChange, ID: "7", Value: message}))
			}
			wantError(t, cmp.Or(err, m.Missing(time.Now())), want)
		})
	}
}
