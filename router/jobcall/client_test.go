package jobcall

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func TestAStuckCalleeDelaysOnlyTheReleasesOfItsCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		c, sent, recovered := New(nil), map[string]int{}, make(chan struct{})
		c.Dispatch = func(_ context.Context, call *router.Call) (router.Answer, error) {
			mu.Lock()
			sent[call.Namespace]++
			mu.Unlock()
			if call.Namespace == "red" {
				<-recovered
			}
			return router.Answer{}, nil
		}
		go c.Run(t.Context())
		for _, namespace := range []string{"red", "blue"} {
			for range 100 {
				c.release(router.ServiceRequest{Namespace: namespace, Service: &functions.Service{Job: "callee"}, Path: "/a/b/c"})
			}
		}
		synctest.Wait()
		if sent["red"] != concurrentReleases || sent["blue"] != 100 {
			t.Errorf("while red's callee is stuck: sent %v", sent)
		}
		close(recovered)
		synctest.Wait()
		if sent["red"] != 100 {
			t.Errorf("after it has recovered: sent %v", sent)
		}
	})
}
