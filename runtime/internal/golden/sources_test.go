package golden

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/router/fileio"
	"github.com/weir-run/weir/router/webhook"
)

// The position is after the first of three lines.
func TestFilePosition(t *testing.T) {
	t.Chdir(second)
	ingress := must(fileio.OpenIngress(fileio.Config{Tasks: 1, Positions: readJSON[[]router.Position]("file-positions"), Ingress: functions.Ingress{
		ID: "in", File: &functions.FileSource{Path: "input.jsonl"}, Bounded: &functions.Bound{}, Invalid: functions.Invalid{MaxBytes: 200},
		Topics: []functions.IngressTopic{{Topic: "in", Decoding: functions.Decoding{Format: "json"}}},
	}}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- ingress.Run(ctx) }()
	fetch := ingress.Poll(1)
	for ; fetch == nil; fetch = ingress.Poll(1) {
		select {
		case <-ingress.Ready():
		case err := <-done:
			t.Fatalf("the ingress ended without a record: %v", err)
		}
	}
	same(t, string(fetch.Records[0].Value), `"two"`)
	same(t, fetch.Records[0].Offset, 2)
	cancel()
	<-done
}

// A position that is not recognized would make the schedule start now, and miss runs.
func TestSchedulePosition(t *testing.T) {
	positions, _ := must(cronio.OpenIngress(cronio.Config{
		Schedule:  functions.Schedule{ID: "nightly", Schedule: "30 3 * * *", TimeZone: "Europe/Berlin"},
		Positions: readJSON[[]router.Position](second + "schedule-positions"), Log: slog.New(slog.DiscardHandler),
	})).Positions()
	same(t, time.UnixMilli(positions[0].Offset).UTC().Format(time.DateTime), "2000-01-01 00:00:00")
}

// Stored responses are found by this key, so another one would deliver a repeated event twice.
func TestWebhookIdempotencyKey(t *testing.T) {
	endpoint := must(webhook.New(&functions.Webhook{ID: "hook", Unsigned: true, Decoding: functions.Decoding{Format: functions.FormatCloudEvents}}, nil, nil))
	call, problem := endpoint.Receive(&router.Call{Body: []byte(`{"specversion":"1.0","id":"1","source":"/s","type":"t","subject":"k","data":7}`)})
	if problem != nil {
		t.Fatal(problem)
	}
	same(t, call.Idempotency, string(read(second+"webhook-key")))
}
