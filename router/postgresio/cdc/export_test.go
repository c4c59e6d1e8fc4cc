//go:build postgres

package cdc

import (
	"time"

	"github.com/weir-run/weir/router"
)

// ShortenIntervals must be called before any ingress is opened.
func ShortenIntervals() {
	defaultPacing.status, defaultPacing.verify, defaultPacing.wakeBytes = 20*time.Millisecond, 300*time.Millisecond, 1<<20
}

// SetHold changes how long an ingress that is not running yet keeps a snapshot.
func SetHold(in router.Ingress, d time.Duration) { router.As[*ingress](in).pacing.hold = d }
