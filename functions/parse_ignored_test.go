package functions_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestIgnoredInputAndUnknownKindsAreExplained(t *testing.T) {
	const (
		module   = "kind: weir.v1/module\nspec: {file: a.wasm}\n---\nkind: "
		kafka    = "io.statefun.kafka.v1/ingress\nspec:\n  id: in\n  address: embedded\n  topics: [{topic: t, targets: [a/b]}]\n  "
		redis    = "weir.v1/redis-streams\nspec:\n  id: in\n  address: localhost:1\n  streams: [{stream: t, key: '\"k\"', targets: [a/b]}]\n  "
		endpoint = "io.statefun.endpoints.v2/http\nspec:\n  functions: c/*\n  urlPathTemplate: http://localhost:1\n  "
		at       = "time: 2030-01-01T00:00:00Z}"
	)
	for document, want := range map[string]string{
		`""`:                              "warning: this document is ignored",
		kafka + "startupPosition: {" + at: "warning: startupPosition.time is ignored because the type is earliest; set type: timestamp",
		kafka + "startupPosition: {type: latest, date: x}":                        "warning: startupPosition.date is ignored because the type is latest",
		kafka + "startupPosition: {offsets: {t/0: 1}}":                            "warning: startupPosition.offsets is ignored",
		kafka + "startupPosition: {type: date, date: 2031-01-01T00:00:00Z, " + at: "warning: startupPosition.time is ignored because date is set",
		kafka + "startupPosition: {type: timestamp, " + at:                        "",
		kafka + "bounded: {type: latest, " + at:                                   "warning: bounded.time is ignored",
		redis + "startupPosition: {" + at:                                         "this ingress supports only earliest and latest",
		redis + "startupPosition: {type: timestamp}":                              "earliest, latest",
		redis + "startupPosition: {type: specific-offsets}":                       "earliest, latest",
		"weir.v1/kafka": `did you mean "io.statefun.kafka.v1/ingress" or "io.statefun.kafka.v1/egress"?`,
		endpoint + "transport: {timeouts: {read: 1s}}": "warning: timeouts.read is ignored",
		"Webhook":        `did you mean "weir.v1/webhook"?`,
		"weir.v1/pulsar": "weir.v1/webhook, ",
	} {
		got := ""
		if job, err := functions.ParseJob([]byte(module+document), "module.yaml", nil); err != nil {
			got = err.Error()
		} else {
			for _, w := range job.Warnings {
				got += fmt.Sprintln("warning:", w.What)
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("kind: %s\ngot %q, want %q", document, got, want)
		}
	}
}
