// Package kafkaio connects Weir to Kafka. It implements the ingress and the egress, and exposes the
// admin client, checkpoint journal, leader election and development broker of its internal packages.
//
// # Guarantees
//
//   - An ingress resumes exactly at its checkpointed offsets, or fails with an error that names the
//     topic, partition and offset. It never resets a checkpointed offset.
//   - A lane's output is visible to read_committed consumers once, in epoch order. An outbox and its
//     marker are one transaction, and after any unclear outcome the lane reads the marker before it
//     writes again. EgressConfig.DeadLettersOnly describes the one exception.
//   - Send writes each record at least once, in order within a partition, or reports an error.
//   - SendOnce writes each record at most once, in the same order, and counts those that it drops.
//
// # Reading and writing
//
// An ingress runs one fetcher per broker, and Poll decodes the responses in place. Records are valid
// until the next Poll. Lanes and Send build record batches directly from encoded records and manage
// producer IDs, epochs and sequences. The client library, franz-go, manages connections and
// coordinators and retries single requests.
//
// With Library set, franz-go's consumer and producer handle the records instead (library*.go).
// Offsets, markers and recovery are shared, so a job can switch between the two.
//
// # Idleness
//
// An unused egress or lane closes its client, and keeps its producer IDs, epochs and sequences. An
// ingress of the Connector closes its client when it has read everything, and waits with an
// OffsetWatcher that it shares with other jobs.
//
// # Markers
//
// A marker is a record in the compacted topic weir-markers, whose name may have a prefix. Its key is
// the lane ID and its value is the outbox number as a big-endian uint64. A recovering lane also
// writes a record with an empty key, to learn the end of the partition.
//
// # Internal packages
//
//	auth         SASL mechanisms
//	kconn        client options, TLS, retries, metadata, outage and throttle detection
//	recordbatch  the record batch format
//	bypass       reusable buffers for fetch responses
//	topiclog     single Fetch and Produce requests
//	admin        topic creation and the command line's client
//	journal      the checkpoint topic
//	elector      leader election
//	devbroker    the broker of weir dev
//
// Run of an Ingress or Egress joins the goroutines that it starts. Those of the client library end
// with Run or Close.
package kafkaio
