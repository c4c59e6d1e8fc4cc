package adapters

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func TestWebhookWarnsOnceAboutSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		a := &Set{}
		a.Log = slog.New(slog.NewTextHandler(&log, nil))
		spec := &functions.Webhook{ID: "pay", Unsigned: true, Decoding: functions.Decoding{Key: "value", EventTime: "value"}}
		for range 2 {
			if _, problem := a.Webhook(&functions.Job{Name: "shop"}, spec, &router.Call{Body: []byte("1500000000")}); problem != nil {
				t.Fatal(problem)
			}
		}
		if strings.Count(log.String(), "looks like Unix seconds") != 1 {
			t.Errorf("log: %s", &log)
		}
	})
}
