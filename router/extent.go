package router

// Extent is what an ingress last learned about the end of a partition.
type Extent struct {
	Start     Position // where this ingress started to read
	StartTime int64    // timestamp of the record there, in Unix milliseconds; 0 if unknown
	Readable  int64    // offset after the last record that can be read now; -1 if unknown
	Written   int64    // like Readable, but includes open transactions
}

// Next returns the offset of the first unread record. consumed is the Next of the partition's last
// fetch, or the zero Position.
func (e *Extent) Next(consumed *Position) int64 {
	if consumed.TopicID != e.Start.TopicID { // the topic was re-created
		return e.Start.Offset
	}
	return max(consumed.Offset, e.Start.Offset)
}

// Measurer is an Ingress that tracks the ends of its partitions even while it is not polled.
type Measurer interface {
	// Extents does not block, and is safe for concurrent use.
	Extents() []Extent
}

// Surveyor is an Ingress whose source can gain partitions or records without notifying it.
type Surveyor interface {
	// Survey returns a channel that is closed when Positions has every partition that existed at
	// the call. If partitions can be idle, Extent.Written then also covers every record that
	// existed. Ready gets a token afterwards.
	Survey() <-chan struct{}
}

// As returns an optional interface of an ingress or of one that it wraps, or nil.
func As[T any](in Ingress) T {
	found, ok := in.(T)
	if wrapper, wraps := in.(interface{ Unwrap() Ingress }); wraps && !ok {
		return As[T](wrapper.Unwrap())
	}
	return found
}
