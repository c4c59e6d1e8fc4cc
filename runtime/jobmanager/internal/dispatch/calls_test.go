package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/router"
)

func TestCallsWhoseCallersMayHaveLeftMakeRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, told := newCallTable(), 0
		put := func() bool {
			_, ok := c.add(&waitingCall{respond: func(router.Answer) { told++ }})
			return ok
		}
		for range maxCalls {
			put()
		}
		time.Sleep(expireAfter - time.Second)
		if put() || told > 0 {
			t.Errorf("%d calls are given up while their callers wait", told)
		}
		time.Sleep(time.Second)
		if !put() || told != maxCalls {
			t.Errorf("%d of %d calls are given up", told, maxCalls)
		}
	})
}
