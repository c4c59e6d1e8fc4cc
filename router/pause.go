package router

// Pauser is an Ingress that can stop reading single partitions, for watermark alignment.
type Pauser interface {
	// Pause stops or resumes fetching a partition. Poll may still return records that were fetched
	// earlier. It is called from the task's goroutine.
	Pause(p Partition, paused bool)
}

// PauserOf returns the Pauser of an ingress or of the one that it wraps, or nil.
func PauserOf(in Ingress) Pauser {
	if wrapper, ok := in.(interface{ Unwrap() Ingress }); ok {
		return PauserOf(wrapper.Unwrap())
	}
	pauser, _ := in.(Pauser)
	return pauser
}
