// Package journal appends to and reads a compacted topic, on which statestore/checkpoint/kafka
// stores checkpoints. It writes each record at most once, and refuses a topic whose settings could
// lose one.
package journal
