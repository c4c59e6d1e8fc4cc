package checkpoint

import "github.com/weir-run/weir/functions"

// LetterCount counts the dead letters of one key group that are neither redriven nor deleted. It
// summarizes the keyed state, so that a job can be described without reading that.
type LetterCount struct {
	Group  functions.KeyGroup `json:"group"`
	Topic  int64              `json:"topic,omitempty"`  // letters in Kafka topics
	Stored int64              `json:"stored,omitempty"` // letters in the key group's state
	Bytes  int64              `json:"bytes,omitempty"`  // size of the stored letters
	// Marked means that the state has information that a list of the topics' letters needs.
	Marked bool `json:"marked,omitempty"`
}
