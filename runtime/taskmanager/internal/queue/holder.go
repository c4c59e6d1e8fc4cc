package queue

// Holder keeps messages that have left the queue but whose effects are not applied yet. They count
// as parked: snapshots include them, and they cause backpressure.
type Holder interface {
	// Capture returns all held messages, in order per address. Their bytes must never change.
	Capture() []Part
	// Held returns the encoded messages of one address.
	Held(function uint16, key []byte) []byte
}

// SetHolder registers the queue's only Holder.
func (q *Queue) SetHolder(h Holder) { q.parked.holder = h }

// AddHeld adjusts the size of the held messages.
func (q *Queue) AddHeld(bytes int) {
	q.parked.bytes += bytes
	q.heldEnd += max(bytes, 0)
	q.heldPosition -= min(bytes, 0)
}

// HeldProgress returns the total size that has left the Holder, and the total that has entered it.
func (q *Queue) HeldProgress() (position, end int) { return q.heldPosition, q.heldEnd }
