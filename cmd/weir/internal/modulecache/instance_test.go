package modulecache

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
)

func TestACheckedModuleStaysLoadedForItsDeployment(t *testing.T) {
	b := small(t, "control")
	c, _ := cacheOf(t, "", b)
	for range 2 {
		guest, err := c.Instance(t.Context(), &functions.Module{Digest: wasm.Digest(b), Memory: 64 << 20, Time: time.Second}, nil)
		if err != nil {
			t.Fatal(err)
		}
		guest.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.loaded) != 1 {
		t.Fatalf("%d modules are loaded after two checks, want 1", len(c.loaded))
	}
	for _, l := range c.loaded {
		c.endLinger(l)
	}
	if len(c.loaded) != 0 {
		t.Error("the module stays loaded without a deployment")
	}
}
