package queue

import "github.com/weir-run/weir/functions"

// HoldOrdered keeps ordered messages waiting until those that are queued now have run.
func (q *Queue) HoldOrdered() { q.orderedEnd = q.End() }

// HoldsOrdered reports whether a message of HoldOrdered is still queued.
func (q *Queue) HoldsOrdered() bool { return q.position < q.orderedEnd && q.bytes > 0 }

// IsParked reports whether a message for an address awaits a retry.
func (q *Queue) IsParked(function uint16, key []byte) bool {
	return len(q.parked.blocked) > 0 && q.parked.find(&functions.Message{Target: function, Key: key}) != nil
}

// Releases returns a number that changes whenever an address stops being parked.
func (q *Queue) Releases() int { return q.releases }
