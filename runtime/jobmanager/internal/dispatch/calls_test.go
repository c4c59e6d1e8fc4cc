package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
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

func TestAFullTableRefusesOnlyTheUserWhoFilledIt(t *testing.T) {
	for _, size := range []int{1, 1 << 20} {
		c := newCallTable()
		put := func(user functions.User) bool {
			_, ok := c.add(newWaitingCall(&router.Call{Body: make([]byte, size), Ext: user.Append(nil)}, nil))
			return ok
		}
		for put(1) {
		}
		if !put(2) || !put(functions.NoUser) || put(1) {
			t.Errorf("calls of %d bytes: want only user 1 refused", size)
		}
	}
}

func TestAFullTableRefusesOnlyTheNamespaceThatFilledIt(t *testing.T) {
	for _, call := range []router.Call{{}, {Body: make([]byte, 1<<20)}, {Body: make([]byte, 1<<20), Watch: &router.Watch{}}} {
		c := newCallTable()
		put := func(namespace string) bool {
			call.Namespace = namespace
			_, ok := c.add(newWaitingCall(&call, nil))
			return ok
		}
		for put("red") {
		}
		if !put("blue") || put("red") {
			t.Errorf("calls of %d bytes: want only red refused", len(call.Body))
		}
	}
}
