package wire

import "sync"

// Inbox is an unbounded FIFO queue of frames or messages with one reader. Put never blocks.
type Inbox[T any] struct {
	ready chan struct{}
	first func()  // if set, replaces ready
	sink  func(T) // if set, replaces the queue

	mu     sync.Mutex // guards the fields below; a leaf lock, never held while blocking
	items  []T
	closed bool
}

// NewInbox returns an inbox that signals ready after each Put to an empty queue. ready must be
// buffered, and inboxes may share it. If it is nil, the inbox creates its own.
func NewInbox[T any](ready chan struct{}) *Inbox[T] {
	if ready == nil {
		ready = make(chan struct{}, 1)
	}
	return &Inbox[T]{ready: ready}
}

// newOutbox returns an inbox whose Put calls first, synchronously, if the queue was empty.
func newOutbox[T any](first func()) *Inbox[T] { return &Inbox[T]{first: first} }

// NewSink returns an inbox that queues nothing: Put calls sink, which must not block.
func NewSink[T any](sink func(T)) *Inbox[T] { return &Inbox[T]{sink: sink} }

// Put appends an item; after Close it is dropped.
func (q *Inbox[T]) Put(item T) {
	if q.sink != nil {
		q.sink(item)
		return
	}
	q.mu.Lock()
	first := len(q.items) == 0
	if !q.closed {
		q.items = append(q.items, item)
	}
	q.mu.Unlock()
	if first {
		q.signal()
	}
}

func (q *Inbox[T]) signal() {
	if q.first != nil {
		q.first()
		return
	}
	select {
	case q.ready <- struct{}{}:
	default: // already signaled, and the reader takes everything
	}
}

// Take returns all queued items. spare becomes the next buffer, so that two buffers alternate.
func (q *Inbox[T]) Take(spare []T) []T {
	q.mu.Lock()
	items := q.items
	q.items = spare[:0]
	q.mu.Unlock()
	return items
}

// Ready is signaled when Take may have items.
func (q *Inbox[T]) Ready() <-chan struct{} { return q.ready }

// Close drops what is queued and whatever is put later.
func (q *Inbox[T]) Close() {
	q.mu.Lock()
	q.items, q.closed = nil, true
	q.mu.Unlock()
}
