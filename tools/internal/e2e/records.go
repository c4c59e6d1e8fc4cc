package main

import (
	"bytes"
	"fmt"
	"os"
	"slices"
)

// The values of -kafka-records.
const (
	ownRecords     = "own"
	libraryRecords = "library"
	bothRecords    = "both"
)

// byLibrary has weir use the consumer and producer of the Kafka client library.
const byLibrary = "WEIR_KAFKA_RECORDS=library"

// switchRecords has the next life of the server use the other implementation, in a run of both.
func (w *world) switchRecords() {
	if w.kafkaRecords != bothRecords {
		return
	}
	if at := slices.Index(w.env, byLibrary); at >= 0 {
		w.env = slices.Concat(w.env[:at], w.env[at+1:])
	} else {
		w.env = append(w.env, byLibrary)
	}
}

// usedLibrary wants weir to have done as it was told: else the run says nothing of the library.
func (w *world) usedLibrary() error {
	if w.kafkaRecords == ownRecords {
		return nil
	}
	log, err := os.ReadFile(w.log.Name())
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	for _, line := range []string{"records are fetched by the client library", "records are written by the client library"} {
		if !bytes.Contains(log, []byte(line)) {
			return fmt.Errorf("weir has never said that %s", line)
		}
	}
	return nil
}
