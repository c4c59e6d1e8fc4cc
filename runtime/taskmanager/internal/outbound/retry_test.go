package outbound

import (
	"errors"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"7": 7 * time.Second, "-7": 0, "soon": 0, "99999999999999999999999": maxRetryAfter,
		"Thu, 01 Jan 2026 00:02:00 GMT": 2 * time.Minute, "Wed, 31 Dec 2025 00:00:00 GMT": 0,
	} {
		if got := retryAfter([][2]string{{"age", "1"}, {"retry-after", value}}, now); got != want {
			t.Errorf("%s: got %v, want %v", value, got, want)
		}
	}
}

func TestBackoff(t *testing.T) {
	for attempts, most := range map[int]time.Duration{1: time.Second, 3: 4 * time.Second, 99: time.Minute} {
		if got := retryDelay(functions.Retry{Backoff: time.Second, MaxBackoff: time.Minute}, attempts); got > most || got < most*4/5 {
			t.Errorf("after %d attempts: got %v, want 80%% to 100%% of %v", attempts, got, most)
		}
	}
}

func TestConflictIsRetriedWhileAnEarlierAttemptMayBeRunning(t *testing.T) {
	const timeout = 0
	service := &functions.Service{RetryOn: []int{429, 504}, Retry: functions.Retry{Attempts: 4}}
	// Only the last status of each sequence is the call's result.
	for _, statuses := range [][]int{{409}, {429, 409}, {504, 409, 200}, {timeout, 409, 409, 200}, {timeout, 409, 409, 409}} {
		var c call
		for i, status := range statuses {
			var r attempt
			if r.response.Status = status; status == timeout {
				r.err = errors.New("timed out after 10s")
			}
			if _, retry := c.record(&r, service, 0); retry != (i < len(statuses)-1) || !retry && c.LastError != "" {
				t.Errorf("%v, attempt %d: retry = %t, error %q", statuses, i+1, retry, c.LastError)
			}
		}
	}
}
