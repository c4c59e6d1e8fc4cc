package wire

// Heat is one task's estimate of its recent invocations, by key group and by address.
type Heat struct {
	Seconds    float64    `json:"seconds"`
	FirstGroup int        `json:"firstGroup"`
	Groups     []uint64   `json:"groups"`
	Keys       []KeyCount `json:"keys"` // the most frequent first
}

// KeyCount is the number of invocations of a stored address.
type KeyCount struct {
	Function uint16 `json:"function"`
	Key      []byte `json:"key"`
	Count    uint64 `json:"count"`
}
