package checkpoint

import "slices"

// Load is the progress through the initial data of an ingress that other inputs wait for.
type Load struct {
	Ingress string `json:"ingress"`
	// Topics is a hash of the ingress's topic names. If a deployment changes them, it loads again.
	Topics    uint64    `json:"topics,string"`
	Stage     LoadStage `json:"stage"`
	Remaining int64     `json:"remaining,omitempty"` // estimate of the unread initial records
	// HeldAt is set for the replay after a restore. Timers and expiry see this time, in Unix ms.
	HeldAt int64 `json:"heldAt,omitempty"`
	// Until is set for the catch-up after a start. Timers stop waiting at this time, in Unix ms.
	Until int64 `json:"until,omitempty"`
}

// LoadStage is a step of a Load. The stage of a job is the lowest of its tasks.
type LoadStage int

// The stages in order. Their numbers are stored.
const (
	LoadReading    LoadStage = iota // initial records are unread
	LoadProcessing                  // messages that they caused are pending
	LoadDone
)

// Loads has at most one Load for each ingress.
type Loads []Load

// Of returns the Load of an ingress, or the zero value.
func (l Loads) Of(ingress string) Load {
	if i := l.index(ingress); i >= 0 {
		return l[i]
	}
	return Load{}
}

func (l Loads) index(ingress string) int {
	return slices.IndexFunc(l, func(load Load) bool { return load.Ingress == ingress })
}

// Pending returns those of the ingresses that are not loaded.
func (l Loads) Pending(ingresses []string) (pending []string) {
	for _, id := range ingresses {
		if l.Of(id).Stage != LoadDone {
			pending = append(pending, id)
		}
	}
	return pending
}

// Add merges the progress of other tasks into l.
func (l *Loads) Add(other Loads) {
	for _, load := range other {
		if i := l.index(load.Ingress); i < 0 {
			*l = append(*l, load)
		} else {
			sum := &(*l)[i]
			sum.Stage, sum.Remaining = min(sum.Stage, load.Stage), sum.Remaining+load.Remaining
			sum.HeldAt, sum.Until = min(sum.HeldAt, load.HeldAt), max(sum.Until, load.Until)
		}
	}
}
