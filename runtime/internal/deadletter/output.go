package deadletter

// RefusedBy and the ID of an egress are the HeaderWhere of a record that the egress has refused.
const RefusedBy = "output to egress "

// Output is the record in such a letter. A redrive closes the letter and emits the record in one
// epoch, without running a function.
type Output struct {
	Ref    Ref    `json:"ref"`
	Egress string `json:"egress"`
	Key    []byte `json:"key"`
	Value  []byte `json:"value"` // nil for a tombstone
}
