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

// SetSilence changes how long an ingress that is not running yet waits for a reply.
func SetSilence(in router.Ingress, d time.Duration) { router.As[*ingress](in).pacing.silence = d }

// LSN returns the LSN of a valid position.
func LSN(p router.Position) uint64 {
	at, _ := decodePosition(p.State)
	return uint64(at.LSN)
}
