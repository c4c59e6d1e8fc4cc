package outbound

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"7": 7 * time.Second, "-7": 0, "soon": 0, "6.5": 6500 * time.Millisecond, "NaN": 0, "99999999999999999999999": maxRetryAfter,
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

func TestAConflictIsNeverTheResultAfterAnUnknownOutcome(t *testing.T) {
	service := &functions.Service{RetryOn: []int{429, 500, 504}, Retry: functions.Retry{Attempts: 3}}
	for _, test := range []struct {
		attempts string // the last one ends the call
		edition  abi.Edition
		want     string
	}{
		{"409", abi.Edition1, "409"},
		{"429 409", abi.Edition1, "409"},
		{"refused 409", abi.Edition1, "409"},
		{"500 409", abi.Edition2, "409"},
		{"500 409 200", abi.Edition3, "200"},
		{"504 409 200", abi.Edition1, "200"},
		{"resent 200", abi.Edition1, "200"},
		{"crashed 402", abi.Edition1, "402"},
		{"timeout 429 409", abi.Edition1, "0 failed unknown"},
		{"timeout 429 429", abi.Edition1, "429 failed unknown"},
		{"timeout refused refused", abi.Edition1, "0 failed unknown"},
		{"refused 429 429", abi.Edition1, "429 failed"},
	} {
		var c call
		var last attempt
		words := strings.Fields(test.attempts)
		for i, word := range words {
			last = map[string]attempt{
				"timeout": {err: errors.New("timed out")},
				"refused": {err: errors.New("connection refused"), response: router.ServiceResponse{Unsent: true}},
				"resent":  {response: router.ServiceResponse{Status: 409, Resent: true}},
				"crashed": {response: router.ServiceResponse{Status: 409}, resumed: true},
			}[word]
			if status, err := strconv.Atoi(word); err == nil {
				last.response.Status = status
			}
			if _, retry := c.record(&last, service, test.edition, 0); retry != (i < len(words)-1) {
				t.Errorf("%s, attempt %d: retry = %t", test.attempts, i+1, retry)
			}
		}
		r := c.resultOf(&last)
		got := strconv.Itoa(r.Status)
		if r.failure != "" {
			got += " failed"
			if c.mayHaveActed(&ticket{}) {
				got += " unknown"
			}
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", test.attempts, got, test.want)
		}
	}
}
