package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelay(t *testing.T) {
	for n, seconds := range map[int]time.Duration{0: 1, 1: 1, 2: 2, 6: 32, 7: 60, 35: 60, 65: 60, math.MaxInt: 60} {
		if got := Delay(time.Second, time.Minute, n); got != seconds*time.Second {
			t.Errorf("retry %d: got %v, want %v", n, got, seconds*time.Second)
		}
	}
}
