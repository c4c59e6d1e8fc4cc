package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
)

type transport func(*http.Request) *http.Response

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r), nil }

func TestACallWaitsUntilItsJobRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs, asked := time.Now().Add(time.Minute), 0
		api := newClient("http://weir")
		api.http = &http.Client{Transport: transport(func(r *http.Request) *http.Response {
			asked++
			w := httptest.NewRecorder()
			switch left := time.Until(runs); {
			case left > 30*time.Second:
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = io.WriteString(w, `{"type":"starting","title":"the JobManager is starting or stopping","status":503}`)
			case left > 0:
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = io.WriteString(w, `{"type":"job-not-running","title":"the job does not run right now","status":503}`)
			default:
				_, _ = io.Copy(w, r.Body)
			}
			return w.Result()
		})}
		in := invocation{function: functions.TypeName{Namespace: "example", Name: "counter"}, key: "ann", body: []byte("3")}

		ctx, cancel := context.WithTimeout(t.Context(), invokeInterval*3/2)
		defer cancel()
		_, err := api.invokeRunning(ctx, time.Hour, &in)
		var told strings.Builder
		if code := report(&told, false, err); code != usererr.ExitTimeout || !strings.Contains(told.String(), "timed out: the JobManager is starting") {
			t.Errorf("a job that does not come to run: exit %d: %s", code, &told)
		}
		if got, err := api.invokeRunning(t.Context(), time.Hour, &in); err != nil || got.Body != "3" {
			t.Errorf("a job that runs a minute later answers %+v, error %v", got, err)
		}
		if asked > 62 {
			t.Errorf("it was asked %d times in a minute, want once a second", asked)
		}
	})
}
