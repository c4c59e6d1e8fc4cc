package wire

import "github.com/weir-run/weir/internal/base/storagewatch"

// ReportStorage sends what w has observed, if anything. A TaskManager does so with every heartbeat,
// and before it reports a failure, so that the JobManager can attribute that to an outage.
//
// An older JobManager reads the message as the end of an outage of an unknown Kafka cluster, which
// has no effect.
func ReportStorage(attempt Attempt, w *storagewatch.Watch, send func(Message)) {
	if r := (storagewatch.Report{Requests: w.Take(), Condition: w.Condition()}); r != (storagewatch.Report{}) {
		send(&Waiting{Attempt: attempt, Cluster: "checkpoint storage", Storage: new(r)})
	}
}
