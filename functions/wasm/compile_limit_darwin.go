package wasm

// limitMemory does nothing: darwin does not hold RLIMIT_AS. The static limits, the soft memory limit of the child
// and its time remain.
func limitMemory(_, _ uint64) error { return nil }
