package offsets

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// RetiredSection names the meta section of task 0 that holds Restored.Retired.
const RetiredSection = "retired"

// UnsettledSection, followed by an ID, names the meta section that marks an ingress with an unresolved
// start offset. After a recovery, its start position applies to the partitions without a position.
const UnsettledSection = "unsettled/"

// Furthest returns the highest offset that any ingress has reached in the log of at, or 0.
func Furthest(job *functions.Job, read []router.Position, at router.Position) (offset int64) {
	for i := range read {
		if sameLog(job, &read[i], &at) {
			offset = max(offset, read[i].Offset)
		}
	}
	return offset
}

func sameLog(job *functions.Job, a, b *router.Position) bool {
	if a.ID != b.ID || a.TopicID != b.TopicID {
		return false
	}
	if a.TopicID != [16]byte{} { // the topic of a file is the ID of its ingress
		return a.Topic == b.Topic || a.Topic == a.Ingress && b.Topic == b.Ingress
	}
	has := func(id string) bool {
		return slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == id })
	}
	// Two ingresses of one version may read the same name on different servers.
	return a.Topic == b.Topic && (a.Ingress == b.Ingress || !has(a.Ingress) || !has(b.Ingress))
}
