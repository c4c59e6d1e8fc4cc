package checkpoint

import (
	"slices"

	"github.com/weir-run/weir/statestore"
)

// maxOrigins is how many attempts a manifest names. What a backend keeps is renewed in each, so the older ones are for a host that was away.
const maxOrigins = 8

// Origin is where an attempt has begun. Its number would not tell it from another one: a log that is put back from a backup, or loses
// its last manifest, gives numbers out again. So origins are what the history of timelines is to PostgreSQL.
type Origin struct {
	ID    int64  `json:"id"`    // the time of its first manifest, in unix ns
	After uint64 `json:"after"` // the last epoch before it
}

// Begin notes that an attempt begins with m. One before it that has committed nothing is left out.
func (m *Manifest) Begin() {
	next := Origin{ID: m.Time.UnixNano(), After: m.LastEpoch()}
	before := slices.DeleteFunc(slices.Clone(m.Origins), func(o Origin) bool { return o.After == next.After })
	m.Origins = append(before[max(len(before)+1-maxOrigins, 0):], next)
}

// LastEpoch is the number of the epoch that m commits, or repeats.
func (m *Manifest) LastEpoch() uint64 { return Latest(m.Snapshots) }

// Latest is the last epoch of which some of the files has something; 0 without any.
func Latest(files []FileRef) (number uint64) {
	for i := range files {
		number = max(number, files[i].Number)
	}
	return number
}

// Since is how many bytes of state the deltas of m have that hold a change of after an earlier manifest of its log. Whoever has the state of that
// one gets m's by them, unless a base has come since that has later changes, and not what they delete: then ok is false.
func (m *Manifest) Since(number uint64) (bytes int64, ok bool) {
	for _, delta := range m.Deltas {
		if delta.Number > number {
			bytes += blocks(delta)
		}
	}
	return bytes, Latest(m.Bases) <= number
}

// Continues says that a point is in the past of m, and that its deltas have every change since.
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
