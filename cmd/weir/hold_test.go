package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/router"
)

func TestAStoppedJobHoldsRequestsOnlyIfAskedTo(t *testing.T) {
	s := newSecured(t)
	s.run(nil, "", "server --listen=127.0.0.1:0 --request-hold 1m", "error.*request-hold.*from 0s to 30s")
	s.run(nil, "", "server --listen=127.0.0.1:0 --http-idle-timeout 620", "error.*http-idle-timeout.*want a duration")
	restart := s.startWithKafka()
	s.writeOrders("red", "")
	s.weir(firstToken, "deploy red.yaml", "orders version 1")
	stopAndInvoke := func(flags string, timeout time.Duration) error {
		s.weir(firstToken, "restart orders", "orders")
		s.weir(firstToken, "stop orders "+flags, "stopped")
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return s.client(firstToken, s.url).Do(ctx, "POST", "/n/red/in/test/control/k", nil, strings.NewReader(""), nil)
	}
	wantRefusal := func(flags string) {
		t.Helper()
		err := stopAndInvoke(flags, 15*time.Second) // less than the wait for a successor
		if p, ok := errors.AsType[*router.Problem](err); !ok || p.Type != "job-at-rest" {
			t.Errorf("after weir stop %s: got %v, want job-at-rest", flags, err)
		}
	}
	wantRefusal("--savepoint --name first")
	if p, ok := errors.AsType[*router.Problem](stopAndInvoke("--hold-requests --name second", 300*time.Millisecond)); ok {
		t.Errorf("the request was not held: %v", p)
	}
	restart(" --request-hold=0")
	wantRefusal("--hold-requests --name third")
}
