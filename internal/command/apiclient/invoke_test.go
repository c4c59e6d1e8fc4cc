package apiclient

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

type transport func(*http.Request) *http.Response

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r), nil }

func TestACallWaitsUntilItsJobRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs, asked := time.Now().Add(time.Minute), 0
		api := New("http://weir")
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
		in := Invocation{Function: functions.TypeName{Namespace: "example", Name: "counter"}, Key: "ann", Body: []byte("3")}

		ctx, cancel := context.WithTimeout(t.Context(), invokeInterval*3/2)
		defer cancel()
		_, err := api.Invoke(ctx, time.Hour, &in)
		if p, ok := errors.AsType[*router.Problem](err); !ok || p.Type != "starting" || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the timeout and the last rejection", err)
		}
		if got, err := api.Invoke(t.Context(), time.Hour, &in); err != nil || got.Body != "3" {
			t.Errorf("a job that runs a minute later answers %+v, error %v", got, err)
		}
		if asked > 62 {
			t.Errorf("it was asked %d times in a minute, want once a second", asked)
		}
	})
}
