package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestAStateThatCannotBeKeptIsRefused(t *testing.T) {
	const of = "module.yaml:6:7: state \"n\" of function ads/impression "
	for name, c := range map[string]struct {
		kind    string
		expires *functions.Expiry
		want    string
	}{
		"time to live of zero": {"int64", &functions.Expiry{After: functions.AfterWrite}, "has a time to live of 0 ms; it must be 1 ms to ten years\n" +
			"  omit the time to live to keep values forever"},
		"time to live below zero":      {"int64", &functions.Expiry{After: functions.AfterUse, Millis: -5000}, "has a time to live of -5000 ms; it must be"},
		"time to live in another unit": {"int64", &functions.Expiry{After: functions.AfterWrite, Millis: 24 * 3600 * 1e9}, "has a time to live of 86400000000000 ms; it must be"},
		"expiry of another kind":       {"int64", &functions.Expiry{After: "read", Millis: 1}, "expires after \"read\"; want \"write\" or \"use\""},
		"list that expires after use":  {"list[json]", &functions.Expiry{After: functions.AfterUse, Millis: 1}, "is list[json], but list entries cannot expire after use"},
		"map with a time of zero":      {"map[string]json", &functions.Expiry{After: functions.AfterWrite}, "has a time to live of 0 ms; it must be"},
		"broadcast state that expires": {"broadcast[string]json", &functions.Expiry{After: functions.AfterWrite, Millis: 1}, "is broadcast[string]json, but shared state cannot have a time to live"},
		"map of other keys":            {"map[json]json", nil, "is map[json]json; map keys must be string or int64, and maps and lists need a value type"},
		"map of nothing":               {"map[string]", nil, "is map[string]; map keys"},
		"list of nothing":              {"list[]", nil, "is list[]; map keys"},
	} {
		err := parsed(t, billing, nil).Bind([]*functions.Description{{Functions: []functions.FunctionSpec{{
			Type:   functions.TypeName{Namespace: "ads", Name: "impression"},
			States: []functions.StateSpec{{Name: "n", Type: c.kind, Expires: c.expires}},
		}}}})
		if err == nil || !strings.Contains(err.Error(), of+c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", name, err, of+c.want)
		}
	}
}
