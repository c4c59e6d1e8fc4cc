package format

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func TestColumnTypesAndTimeUnitReachExpressions(t *testing.T) {
	in := functions.Ingress{File: &functions.FileSource{Columns: map[string]string{"n": "number"}}, Topics: []functions.IngressTopic{{
		Decoding: functions.Decoding{Format: "csv", Filter: "value.n > 0", Key: "string(value.n / 4)", EventTime: "value.at", EventTimeUnit: "s"},
	}}}
	const row = `{"n":3,"at":"7"}`
	r := must(must(NewIngressDecoder(&in, &in.Topics[0], nil)).Decode(t.Context(), router.Record{Value: []byte(row)}))
	if string(r.Key) != "0.75" || r.Time != 7000 || string(r.Value) != row {
		t.Errorf("key %s, time %d, value %s", r.Key, r.Time, r.Value)
	}
	in.File.Columns = nil
	if got := fmt.Sprint(Check(&functions.Job{Ingresses: []functions.Ingress{in}})); !strings.Contains(got, `"n" is always a string`) {
		t.Errorf("with an undeclared column: %s", got)
	}
}
