package router

import "encoding/base64"

// MaxStateBytes bounds the State of one position: each epoch writes it whole, changed or not, and each task is given those of all. No checkpoint
// is made with a larger one.
const MaxStateBytes = 64 << 10

// State is any bytes that an ingress keeps with a position, such as the token of a page, or the files that it has read. It comes with the Next of a
// fetch, which may have no records, and is in the checkpoint that has the effects of that fetch.
//
// A task begins with the positions of all tasks, at any parallelism, and keeps those that its Ingress.Positions names. An ingress that names each in
// one task has them dealt out, as Flink does with the list state of an operator; one that looks at those of others too has a union list. A position that no
// task names is gone with the next checkpoint.
//
// It is a string so that nobody changes what a snapshot holds, and positions compare.
type State string

// MarshalText is base64: JSON would replace what is not UTF-8.
func (s State) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(s)), nil
}

// UnmarshalText reads what MarshalText writes.
func (s *State) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	*s = State(b)
	return err
}
