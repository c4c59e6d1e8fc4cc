package monitor

import "github.com/weir-run/weir/internal/shared/telemetry"

// Metrics declares the metrics of the TaskManager role.
func Metrics() []telemetry.Metric {
	task := []string{string(telemetry.Job), string(telemetry.Task)}
	function := append(task[:2:2], string(telemetry.Function))
	ingress := append(task[:2:2], string(telemetry.Ingress))
	service := append(task[:2:2], string(serviceKey))
	return []telemetry.Metric{
		{Name: "weir.task.numRecordsIn", Kind: telemetry.Counter, Attributes: task, Help: "Records read from ingresses.", Known: "Flink's numRecordsIn"},
		{Name: "weir.task.numRecordsOut", Kind: telemetry.Counter, Attributes: task, Help: "Records written to egresses, including dead letters.", Known: "Flink's numRecordsOut"},
		{Name: "weir.task.numRecordsSkipped", Kind: telemetry.Counter, Attributes: task, Help: "Invalid records skipped by their ingress's policy, records of erased keys after a restore, and overlapping scheduled runs that were skipped."},
		{Name: "weir.task.numDeadLetters", Kind: telemetry.Counter, Attributes: task, Help: "Messages and records that failed permanently. They go to the dead-letter topic if the job has one."},
		{Name: "weir.task.numStaleFrames", Kind: telemetry.Counter, Attributes: task, Help: "Frames dropped because they belong to another attempt or task."},
		{Name: "weir.task.numBatches", Kind: telemetry.Counter, Attributes: task, Help: "Calls into WASM modules. Each carries up to 64 messages."},
		{Name: "weir.task.batchSize", Kind: telemetry.Histogram, Unit: "{message}", Attributes: task, Help: "Messages per call into a WASM module.",
			Bounds: []float64{1, 2, 4, 8, 16, 32, 48, 63}},
		{Name: "weir.task.busyTimeMsPerSecond", Kind: telemetry.Gauge, Attributes: task, Help: "Milliseconds per second that the task was busy, over the last second or since the last collection.", Known: "Flink's busyTimeMsPerSecond"},
		{Name: "weir.task.backPressuredTimeMsPerSecond", Kind: telemetry.Gauge, Attributes: task, Help: "Milliseconds per second that the task was under backpressure from other tasks, Kafka, a pending checkpoint or its namespace's quota.", Known: "Flink's backPressuredTimeMsPerSecond"},
		{Name: "weir.task.idleTimeMsPerSecond", Kind: telemetry.Gauge, Attributes: task, Help: "Milliseconds per second that the task was idle.", Known: "Flink's idleTimeMsPerSecond"},
		{Name: "weir.task.accumulateBusyTimeMs", Kind: telemetry.Counter, Attributes: task, Help: "Total milliseconds that the task was busy.", Known: "Flink's accumulateBusyTimeMs"},
		{Name: "weir.task.accumulateBackPressuredTimeMs", Kind: telemetry.Counter, Attributes: task, Help: "Total milliseconds that the task was under backpressure.", Known: "Flink's accumulateBackPressuredTimeMs"},
		{Name: "weir.task.accumulateIdleTimeMs", Kind: telemetry.Counter, Attributes: task, Help: "Total milliseconds that the task was idle.", Known: "Flink's accumulateIdleTimeMs"},
		{Name: "weir.task.held", Kind: telemetry.Gauge, Unit: "By", Attributes: task, Help: "Bytes of pending messages and output in the task."},
		{Name: "weir.task.state.size", Kind: telemetry.Gauge, Unit: "By", Attributes: task, Help: "Memory used by the task's keyed state, as of its last checkpoint."},
		{Name: "weir.task.subscriptions", Kind: telemetry.Gauge, Attributes: task, Help: "Open subscriptions to the task's keys."},
		{Name: "weir.task.subscriptions.evaluations", Kind: telemetry.Counter, Attributes: task, Help: "Runs of read-only handlers for subscriptions. Identical requests share one run."},
		{Name: "weir.ingress.pendingRecords", Kind: telemetry.Gauge, Attributes: ingress, Help: "Unread records in the task's partitions.", Known: "Flink's pendingRecords"},
		{Name: "weir.ingress.lag", Kind: telemetry.Gauge, Unit: "s", Attributes: ingress, Help: "Age of the last record read from the partition with the most lag, or of its first unread record after a restart. It is 0 if no record is pending.", Known: "Flink's currentEmitEventTimeLag, in seconds"},
		{Name: "weir.function.in", Kind: telemetry.Counter, Attributes: function, Help: "Messages delivered to a function, including retries.", Known: "StateFun's in"},
		{Name: "weir.function.failures", Kind: telemetry.Counter, Attributes: function, Help: "Failed invocations, whether retried or dead-lettered.", Known: "StateFun's remoteInvocationFailures"},
		{Name: "weir.function.fuel", Kind: telemetry.Counter, Unit: "{unit}", Attributes: append(function[:3:3], string(telemetry.Tenant)),
			Help: "Fuel used by a function. It is exact for single-function batches, and estimated from each function's average for mixed batches."},
		{Name: "weir.function.state.keys", Kind: telemetry.Gauge, Attributes: function, Help: "State values stored by a function, one per key and state, as of the last checkpoint."},
		{Name: "weir.function.state.size", Kind: telemetry.Gauge, Unit: "By", Attributes: function, Help: "Bytes of the keys and values stored by a function, as of the last checkpoint."},
		{Name: "weir.service.request.duration", Kind: telemetry.Histogram, Unit: "s", Attributes: append(service[:3:3], string(statusKey)),
			Help: "Duration of each attempt of a service call, by HTTP status. The status is 0 if there was no response.", Bounds: []float64{.005, .025, .1, .25, 1, 2.5, 10, 60}},
		{Name: "weir.service.calls.pending", Kind: telemetry.Gauge, Attributes: service, Help: "Service calls without a result. After a restart, a call counts once its next attempt is due."},
		{Name: "weir.service.calls.failed", Kind: telemetry.Counter, Attributes: service, Help: "Service calls whose last attempt failed."},
		{Name: "weir.workflow.runs", Kind: telemetry.Counter, Attributes: append(function[:3:3], string(eventKey)),
			Help: "Events of workflow runs: started, duplicate (a start for an existing key), conflict (a duplicate with a different input), unconsumed-signal, completed, failed, cancelled, paused, and replayed (a cache miss)."},
		{Name: "weir.module.fuel", Kind: telemetry.Counter, Unit: "{unit}", Help: "Fuel used by a WASM module.",
			Attributes: append(task[:2:2], string(telemetry.Tenant), string(telemetry.Module))},
		{Name: "weir.job.latency", Kind: telemetry.Histogram, Unit: "s", Attributes: task[:1], Help: "Time from a record's timestamp or a request's arrival to the commit of its effects, sampled for up to 16 messages per task and epoch.",
			Bounds: []float64{.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 60}, Known: "Flink's latency"},
		{Name: "weir.lane.pending", Kind: telemetry.Gauge, Unit: "By", Help: "Bytes of committed output that a lane has not yet published.",
			Attributes: []string{string(telemetry.Job), string(telemetry.Lane)}},
		{Name: "weir.taskmanager.faults", Kind: telemetry.Gauge, Help: "Dependencies that work for other TaskManagers but not for this one.",
			Attributes: []string{"dependency"}},
		{Name: "weir.taskmanager.disk.low", Kind: telemetry.Gauge, Help: "1 if the disk of the data directory is almost full, otherwise 0."},
		{Name: "weir.taskmanager.numStaleMessages", Kind: telemetry.Counter, Help: "Control messages dropped because they belong to an ended attempt or a former leader."},
	}
}
