// Package loglimit limits what functions write to a job's log.
package loglimit

import (
	"fmt"
	"log/slog"
	"time"
)

const (
	// DefaultRate is the usual limit, in bytes per second.
	DefaultRate = 64 << 10
	// MaxLine is the length at which lines are truncated, short enough for any log collector.
	MaxLine = 8 << 10
	// lineCost is the fixed charge per line, so that empty lines are not free.
	lineCost = 64

	warn = int(slog.LevelWarn)
)

// Bucket is a token bucket of bytes. Excess lines are dropped, and their number is logged before the
// next line that fits. The zero value discards all lines.
type Bucket struct {
	write   func(level int, text []byte)
	rate    int64 // bytes per second, and the size of the bucket
	left    int64
	filled  time.Time
	dropped int64 // total lines
	untold  int64 // lines dropped since the last line written
}

// New returns a full bucket. Levels are those of log/slog.
func New(write func(level int, text []byte), rate int64) Bucket {
	return Bucket{write: write, rate: rate, left: rate}
}

// Rate returns the limit in bytes per second.
func (b *Bucket) Rate() int64 { return b.rate }

// Dropped returns the total number of dropped lines.
func (b *Bucket) Dropped() int64 { return b.dropped }

// Refill adds the bytes for the time since its last call.
func (b *Bucket) Refill(now time.Time) {
	if b.left < b.rate {
		refill := int64(now.Sub(b.filled).Seconds() * float64(b.rate))
		b.left = min(b.rate, b.left+refill)
	}
	b.filled = now
}

// Line writes a line if it fits.
func (b *Bucket) Line(level int, text []byte) {
	if b.write == nil {
		return
	}
	text = text[:min(len(text), MaxLine)]
	cost := int64(len(text)) + lineCost
	available := b.left
	if level == warn { // may overdraw, so that routine output cannot hide an SDK's warning
		available += b.rate / 8
	}
	if cost > available {
		b.dropped++
		b.untold++
		return
	}
	b.left -= cost
	if b.untold > 0 {
		b.write(warn, fmt.Appendf(nil, "%d log lines dropped: the limit is %d bytes per second", b.untold, b.rate))
		b.untold = 0
	}
	b.write(level, text)
}
