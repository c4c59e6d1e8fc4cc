package shadow

import "github.com/weir-run/weir/router"

// Target is the checkpoint of the live job that both forks run to in one round.
type Target struct {
	Round      int               `json:"round"` // 0 before the first
	Checkpoint uint64            `json:"checkpoint"`
	Positions  []router.Position `json:"positions"`
	Now        int64             `json:"now"`       // the forks' clock throughout the round, in Unix milliseconds
	Watermark  int64             `json:"watermark"` // applies after the last record
}

// Bound returns a position for each partition of the target, which starts at its offset in from and
// ends at the target's. A partition that is not in from was created since, and starts at 0.
func (t *Target) Bound(from []router.Position) []router.Position {
	known := map[router.Partition]router.Position{}
	for _, p := range from {
		known[p.Partition] = p
	}
	var bounded []router.Position
	for _, end := range t.Positions {
		p, ok := known[end.Partition]
		if !ok || p.TopicID != end.TopicID && p.TopicID != [16]byte{} {
			p = router.Position{Partition: end.Partition, TopicID: end.TopicID, LeaderEpoch: -1}
		}
		if p.End = end.Offset; p.End == 0 {
			p.End = -1 // see router.Position
		}
		bounded = append(bounded, p)
	}
	return bounded
}
