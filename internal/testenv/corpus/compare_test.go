package corpus

import (
	"fmt"
	"strings"
	"testing"
)

func TestDifferencesAndReasonsMustMatch(t *testing.T) {
	history := map[string]Results{"0.2.0": {"a": {failed, "1", "2"}}}
	found := differences("a", "0.2.0", history, map[string]Results{"": {"a": {"0", "1", "3"}}})
	got := fmt.Sprint(explain(found, []reason{{"0.2.0", "a", added, "used"}, {"0.2.0", "b", added, "stale"}}))
	if !strings.HasPrefix(got, "remove the unused reason \"stale\"\na, row 2: 3 differs") || strings.Count(got, "\n") != 1 {
		t.Error(got)
	}
}
