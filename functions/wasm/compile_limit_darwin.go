package wasm

// limitMemory does nothing, because darwin does not enforce RLIMIT_AS. The static limits, the
// child's soft memory limit and its timeout still apply.
func limitMemory(_, _ uint64) error { return nil }
