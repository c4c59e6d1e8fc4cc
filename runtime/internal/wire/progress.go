package wire

import "github.com/weir-run/weir/functions"

// Progress says how far the snapshots of some tasks allow event time to advance.
type Progress struct {
	Input   int64  `json:"input"`             // lowest watermark of an active partition; EndOfTime if there is none
	Slowest string `json:"slowest,omitempty"` // that partition
	Newest  int64  `json:"newest"`            // highest watermark of any partition
	Ended   bool   `json:"ended,omitempty"`   // no more input will come
	// Limits has, for each event-time function, the highest watermark that pending messages and
	// timers allow.
	Limits map[string]int64 `json:"limits,omitempty"`

	Late     uint64 `json:"late,omitempty"` // since the last commit
	Outliers uint64 `json:"outliers,omitempty"`
}

// NewProgress returns a Progress that holds nothing back.
func NewProgress() *Progress {
	return &Progress{Input: functions.EndOfTime, Newest: functions.NoWatermark, Ended: true, Limits: map[string]int64{}}
}

// Hold lowers Input to the watermark of an active partition.
func (p *Progress) Hold(watermark int64, partition string) {
	if watermark < p.Input || watermark == p.Input && partition < p.Slowest {
		p.Input, p.Slowest = watermark, partition
	}
}

// Limit lowers the limit of a function.
func (p *Progress) Limit(function string, limit int64) {
	if current, ok := p.Limits[function]; !ok || limit < current {
		p.Limits[function] = limit
	}
}

// Add merges the progress of other tasks into p.
func (p *Progress) Add(other *Progress) {
	p.Hold(other.Input, other.Slowest)
	p.Newest, p.Ended = max(p.Newest, other.Newest), p.Ended && other.Ended
	for function, limit := range other.Limits {
		p.Limit(function, limit)
	}
	p.Late += other.Late
	p.Outliers += other.Outliers
}
