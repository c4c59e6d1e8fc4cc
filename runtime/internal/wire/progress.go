package wire

import (
	"cmp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Progress says how far the snapshots of some tasks allow event time to advance.
type Progress struct {
	Input   int64  `json:"input"`             // lowest watermark of an active partition; EndOfTime if there is none
	Slowest string `json:"slowest,omitempty"` // that partition
	Newest  int64  `json:"newest"`            // highest watermark of any partition
	Ended   bool   `json:"ended,omitempty"`   // no more input will come
	// Limits has, for each event-time function, the highest watermark that pending messages and
	// timers allow.
	Limits  map[string]int64  `json:"limits,omitempty"`
	Waiting map[string]string `json:"waiting,omitempty"` // the cause of each limit

	Reason  string `json:"reason,omitempty"`  // why Slowest does not advance
	Backlog bool   `json:"backlog,omitempty"` // Slowest has many unread records
	Quiet   int64  `json:"quiet,omitempty"`   // see checkpoint.EventTime
	// Checked is the highest proposed watermark after which the tasks have looked for new partitions
	// and for records in idle ones. It is nil if their ingresses need no such check.
	Checked *int64 `json:"checked,omitempty"`
	// Clock is the watermark if all input is idle. It is nil unless an ingress follows the clock.
	Clock *int64 `json:"clock,omitempty"`
	// Sent has the pairs of sender and target that the committed EventTime.Senders lacks.
	Sent [][2]string `json:"sent,omitempty"`
	// Chains are those that the tasks know, and Lags how far they keep functions behind Input.
	Chains checkpoint.Chains `json:"chains,omitempty"`
	Lags   map[string]int64  `json:"lags,omitempty"`

	Ordered int64  `json:"ordered,omitempty"` // see checkpoint.EventTime
	Awaited *int64 `json:"awaited,omitempty"` // see checkpoint.EventTime

	Late     uint64 `json:"late,omitempty"` // since the last commit
	Outliers uint64 `json:"outliers,omitempty"`
}

// NewProgress returns a Progress that holds nothing back.
func NewProgress() *Progress {
	return &Progress{Input: functions.EndOfTime, Newest: functions.NoWatermark, Ended: true, Limits: map[string]int64{}, Waiting: map[string]string{}}
}

// Hold lowers Input to the watermark of an active partition. Of equally slow partitions, the one that
// is least certain to advance counts, because Input needs all of them.
func (p *Progress) Hold(watermark int64, partition, reason string, backlog bool, quiet int64) {
	preferred := cmp.Or(cmp.Compare(certainty(backlog, quiet), certainty(p.Backlog, p.Quiet)), cmp.Compare(partition, p.Slowest)) < 0
	if watermark < p.Input || watermark == p.Input && preferred {
		p.Input, p.Slowest, p.Reason, p.Backlog, p.Quiet = watermark, partition, reason, backlog, quiet
	}
}

// certainty ranks a partition that may never advance below one that will time out, and that below
// one that only has to be read.
func certainty(backlog bool, quiet int64) int {
	switch {
	case backlog:
		return 2
	case quiet > 0:
		return 1
	}
	return 0
}

// Limit lowers the limit of a function.
func (p *Progress) Limit(function string, limit int64, cause string) {
	if current, ok := p.Limits[function]; !ok || limit < current || limit == current && cause < p.Waiting[function] {
		p.Limits[function], p.Waiting[function] = limit, cause
	}
}

// Lag keeps the watermark of a function at least this far behind that of the input.
func (p *Progress) Lag(function string, millis int64) {
	if millis > p.Lags[function] {
		if p.Lags == nil {
			p.Lags = map[string]int64{}
		}
		p.Lags[function] = millis
	}
}

// Lower returns the lower of two optional watermarks.
func Lower(a, b *int64) *int64 {
	if a == nil || b != nil && *b < *a {
		return b
	}
	return a
}

// Add merges the progress of other tasks into p.
func (p *Progress) Add(other *Progress) {
	p.Hold(other.Input, other.Slowest, other.Reason, other.Backlog, other.Quiet)
	p.Newest, p.Ended = max(p.Newest, other.Newest), p.Ended && other.Ended
	p.Checked, p.Clock, p.Sent = Lower(p.Checked, other.Checked), Lower(p.Clock, other.Clock), append(p.Sent, other.Sent...)
	for function, limit := range other.Limits {
		p.Limit(function, limit, other.Waiting[function])
	}
	for function, lag := range other.Lags {
		p.Lag(function, lag)
	}
	p.Chains = p.Chains.With(other.Chains...)
	p.Awaited = Lower(p.Awaited, other.Awaited)
	p.Ordered += other.Ordered
	p.Late += other.Late
	p.Outliers += other.Outliers
}
