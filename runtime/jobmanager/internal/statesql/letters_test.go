package statesql_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestLettersInKafka(t *testing.T) {
	w := start(t, runtimetest.Module{{Type: "t/f", States: []string{"n:int64"}, Run: counter}})
	w.Deploy(w.Job("job", "v1", 1))
	now := time.Now().UnixMilli()
	publish := func(kind, value, idempotency string) {
		r := router.Record{Key: []byte("k"), Value: []byte(value), Time: now + int64(len(w.Letters))}
		for h := range slices.Chunk([]string{
			deadletter.HeaderCause, "failed", deadletter.HeaderFunction, "t/f", deadletter.HeaderJob, "job",
			deadletter.HeaderType, "io.statefun.types/" + kind, deadletter.HeaderIdempotency, idempotency,
		}, 2) {
			r.Headers = append(r.Headers, router.Header{Key: h[0], Value: []byte(h[1])})
		}
		w.Letters = append(w.Letters, jobmanager.ParseLetter(fmt.Sprint("dead[0]@", len(w.Letters)), r))
	}
	publish("string", "\n\x05hello", "")
	publish("string", "malformed", "")
	publish("int", "\r\x07\x00\x00\x00", "")
	publish("string", "\n\x05hello", deadletter.RedriveKey("dead[0]@0", now)) // a failed redrive
	for range 2 {
		w.want("SELECT id, value FROM dead_letters ORDER BY id", `[["dead[0]@1","malformed"],["dead[0]@2","7"],["dead[0]@3","hello"]]`)
		slices.Reverse(w.Letters)
	}

	w.Stop()
	w.ConfigureJobs = func(c *jobmanager.Config) {
		c.SQL = &jobmanager.SQLLimits{}
		c.Letters = func(context.Context, *functions.Job, jobmanager.Selection) ([]jobmanager.Letter, error) {
			return nil, errors.New("connection refused")
		}
	}
	w.Start()
	w.Ready()
	_, err := w.Jobs.SQL(t.Context(), w.target, jobmanager.SQLQuery{SQL: "SELECT * FROM dead_letters"})
	if p, ok := errors.AsType[*router.Problem](err); !ok || !strings.Contains(p.Detail, "connection refused\ncheck the job's Kafka brokers") {
		t.Errorf("without a broker: %v", err)
	}
}
