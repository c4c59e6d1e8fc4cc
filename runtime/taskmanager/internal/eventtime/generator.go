package eventtime

import "github.com/weir-run/weir/functions"

// Limits for plausible timestamps, in milliseconds.
const (
	// maxSkew is how far a producer's clock may be ahead of ours.
	maxSkew = 60_000
	// maxStep is the largest advance, beyond the out-of-orderness, that one record can cause while
	// more records are waiting.
	maxStep = 60_000
	// maxLeap is the largest advance that the last record of a partition can cause, unless its
	// timestamp is current.
	maxLeap = 30 * 24 * 3600_000
)

// Generator derives one partition's watermark from its timestamps. So that one wrong timestamp
// cannot make all other records late, the watermark never passes the wall clock, and a large
// advance takes effect only if the next record confirms it.
type Generator struct {
	watermark   int64
	delay       int64 // the out-of-orderness plus 1, because equal timestamps are in order
	punctuated  bool
	unconfirmed int64 // a timestamp that awaits the next record; 0 if there is none
	seen        int   // timestamps and punctuations in the current fetch
	outliers    uint64
}

// Observe takes the timestamp of the next record. now is the wall clock.
func (g *Generator) Observe(timestamp, now int64) {
	g.seen++
	if g.punctuated || timestamp < 0 {
		return
	}
	if timestamp > now+maxSkew {
		g.outliers++
		return
	}
	if g.unconfirmed != 0 {
		if timestamp >= g.unconfirmed-g.delay-maxStep {
			g.advance(g.unconfirmed)
		} else {
			g.outliers++
		}
		g.unconfirmed = 0
	}
	if timestamp = min(timestamp, now); timestamp-g.newest() > g.delay+maxStep {
		g.unconfirmed = timestamp
	} else {
		g.advance(timestamp)
	}
}

// Punctuate takes a watermark that a step has emitted. Other strategies ignore it.
func (g *Generator) Punctuate(watermark, now int64) {
	if !g.punctuated {
		return
	}
	if g.seen++; watermark > now+maxSkew {
		g.outliers++
	} else {
		g.watermark = max(g.watermark, min(watermark, now))
	}
}

// plausible reports whether there is an unconfirmed timestamp that may take effect if no record
// follows it.
func (g *Generator) plausible(now int64) bool {
	t := g.unconfirmed
	return t != 0 && (g.watermark == functions.NoWatermark || t-g.newest() <= maxLeap || now-t <= maxSkew)
}

// caughtUp accepts a plausible unconfirmed timestamp, because the next record may be long in coming.
func (g *Generator) caughtUp(now int64) {
	if g.plausible(now) {
		g.accept()
	}
}

func (g *Generator) accept() {
	g.advance(g.unconfirmed)
	g.unconfirmed = 0
}

func (g *Generator) newest() int64 { return g.watermark + g.delay }

func (g *Generator) advance(timestamp int64) { g.watermark = max(g.watermark, timestamp-g.delay) }
