// Package recordbatch encodes and decodes Kafka record batches (message format 2) without
// allocating per record. It does no I/O.
//
// A Builder turns egress records into a batch. Parse returns a View of a fetched batch, and an
// Iterator reads its records in place. The decoders trust no length in their input.
package recordbatch
