// Package topiclog sends single Fetch and Produce requests to partition leaders. Callers own
// retries, offsets and sequence numbers.
//
// It serves code that needs what a consumer or producer hides, such as control batches and gaps
// left by compaction.
package topiclog
