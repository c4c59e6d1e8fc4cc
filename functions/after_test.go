package functions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestAfterRefusesWhatWouldWaitForever(t *testing.T) {
	const module = `kind: weir.v1/module
spec: {file: app.wasm}
---
kind: weir.v1/file
spec: {id: rates, path: rates.csv, targets: [a/b], after: [%s]}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: orders, address: embedded, topics: [{topic: o, targets: [a/b]}], after: [rates]}
---
kind: weir.v1/schedule
spec: {id: nightly, schedule: "0 0 * * *", target: a/b, after: [orders]}
---
kind: weir.v1/job
spec: {http: {after: [%s]}}
`
	for _, c := range []struct{ rates, http, want string }{
		{"", "rates", ""},
		{"orders", "", "orders waits for rates waits for orders"},
		{"rates", "", "rates waits for rates"},
		{"rats", "", `unknown ingress "rats"`},
		{"", "nightly", "schedule nightly has no initial data"},
	} {
		job, err := ParseJob(fmt.Appendf(nil, module, c.rates, c.http), "module.yaml", nil)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		} else if err == nil && !slices.Equal(job.Awaited(), []string{"orders", "rates"}) {
			t.Errorf("awaited: %v", job.Awaited())
		}
	}
}
