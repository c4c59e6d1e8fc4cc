package integration_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// pageCache stores as many pages of 20 KB as a request says, and clears them for 0.
var pageCache = runtimetest.Module{{Type: "t/cache", States: []string{"pages:map[string]string"}, Run: func(c *runtimetest.Call) error {
	n, err := strconv.Atoi(string(c.Value))
	if n == 0 {
		c.SetEntry(abi.MapWhole, "", nil)
	}
	for i := range n {
		c.SetEntry(0, strconv.Itoa(i), make([]byte, 20_000))
	}
	return err
}}}

func TestAClearGivesTheStateQuotaBack(t *testing.T) {
	onEveryBackend(t, pageCache, func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 1))
		call := func(key string, pages, want int) {
			t.Helper()
			if got := c.Call("t/cache", key, strconv.Itoa(pages)); got.Status != want {
				t.Fatalf("%d pages for %s: %+v, want %d", pages, key, got, want)
			}
			time.Sleep(5 * time.Second)
		}
		call("a", 100, 204)
		limitDefault(t, c.Cluster, functions.Quota{State: 10_000})
		call("b", 1, 429)
		call("a", 0, 204)
		if used := defaultUsage(t, c.Cluster).Used.State; used > 1000 {
			t.Errorf("%d bytes count after the clear", used)
		}
		call("b", 1, 204)
		c.Stop()
	})
}
