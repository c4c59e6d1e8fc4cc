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
		Decoding: functions.Decoding{Format: "csv", Filter: "value.n > 0 && value.n / 4 > 0", Key: "string(value.n / 4.0)", EventTime: "value.at", EventTimeUnit: "s"},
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

func TestBucketsOfANumberColumnStayWhole(t *testing.T) {
	for key, want := range map[string]string{
		`value.n / 10 * 10`: "10", `"b" + string(value.n / 10)`: "b1", `value.n / 10 > 1`: "true", `string(value.n / value.d)`: "6.5",
	} {
		in := functions.Ingress{
			File:   &functions.FileSource{Columns: map[string]string{"n": "number", "d": "number", "t": "number"}},
			Topics: []functions.IngressTopic{{Decoding: functions.Decoding{Format: "csv", Key: key, EventTime: "value.t / 1000000"}}},
		}
		row := router.Record{Value: []byte(`{"n":13,"d":2,"t":1714557600999999999}`)}
		expectDecoded(t, must(NewIngressDecoder(&in, &in.Topics[0], nil)), row, want+" 1714557600999 ")
	}
}
