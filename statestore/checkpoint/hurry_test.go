package checkpoint

import (
	"testing"
	"time"
)

func TestAFoldHurriesWhenDeltasAreLongOrHoldMuchOutput(t *testing.T) {
	for _, c := range []struct {
		base, delta, output int64 // MiB
		want                time.Duration
	}{
		{25, 33, 0, restShare}, {25, 33, 100, restShare}, {25, 33, 200, hurryShare}, {1000, 500, 200, restShare}, {25, 90, 0, hurryShare},
	} {
		bases, deltas := []FileRef{{Length: c.base << 20}}, []FileRef{{Length: (c.delta + c.output) << 20, Rest: c.output << 20}}
		if got := restFor(KindBase, bases, deltas); got != c.want {
			t.Errorf("%+v: it rests %d times as long as it works", c, got)
		}
	}
}
