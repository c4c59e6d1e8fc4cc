package checkpoint

import (
	"slices"

	"github.com/weir-run/weir/statestore"
)

// maxOrigins limits the attempts that a manifest lists. Backends renew their kept state in every
// attempt, so only a host that missed some needs the older ones.
const maxOrigins = 8

// Origin identifies the start of an attempt, like a timeline in PostgreSQL. The attempt number is
// not enough: a log that is restored from a backup, or loses its last manifest, reuses numbers.
type Origin struct {
	ID    int64  `json:"id"`    // the time of its first manifest, in unix ns
	After uint64 `json:"after"` // the last epoch before it
}

// Begin records that an attempt starts with m. It drops an earlier attempt that committed nothing.
func (m *Manifest) Begin() {
	next := Origin{ID: m.Time.UnixNano(), After: m.LastEpoch()}
	before := slices.DeleteFunc(slices.Clone(m.Origins), func(o Origin) bool { return o.After == next.After })
	m.Origins = append(before[max(len(before)+1-maxOrigins, 0):], next)
}

// LastEpoch returns the number of the epoch that m commits or repeats.
func (m *Manifest) LastEpoch() uint64 { return Latest(m.Snapshots) }

// Latest returns the newest epoch in any of the files, or 0 if there are none.
func Latest(files []FileRef) (number uint64) {
	for i := range files {
		number = max(number, files[i].Number)
	}
	return number
}

// Since returns the bytes of state in m's deltas that have changes after manifest number. Those
// deltas bring that manifest's state up to date, unless there is a newer base, which omits
// deletions. In that case ok is false.
func (m *Manifest) Since(number uint64) (bytes int64, ok bool) {
	for _, delta := range m.Deltas {
		if delta.Number > number {
			bytes += blocks(delta)
		}
	}
	return bytes, Latest(m.Bases) <= number
}

// Continues reports whether p is in m's history, and m's deltas hold every change since.
func (m *Manifest) Continues(p statestore.Point) bool {
	until := m.LastEpoch()
	for _, o := range slices.Backward(m.Origins) {
		if o.ID == p.Origin && o.After < p.Checkpoint && p.Checkpoint <= until {
			return p.Checkpoint > Latest(m.Bases)
		}
		until = o.After
	}
	return false
}
