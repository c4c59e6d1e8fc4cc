package ingress

import (
	"bytes"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// AddSchedule adds a schedule, whose runs spec routes like the records of a topic.
func (rd *Reader) AddSchedule(s *functions.Schedule, spec *functions.Ingress, source router.Ingress) {
	gated := rd.Scope.Plan.Job.SerializesRuns(s)
	rd.add(Source{spec: spec, Ingress: source, scheduled: true, gated: gated, skipOverlap: !gated && s.Overlap == functions.OverlapSkip})
}

// overlaps reports whether an earlier run is still queued or parked. It scans the queue, which is
// small whenever sources are polled.
func (rd *Reader) overlaps(in *Source, record *router.Record) bool {
	key := in.routes[0].Key(0, record.Key)
	if containsRun(in, key, rd.Queue.Chunks()) {
		return true
	}
	return containsRun(in, key, rd.Queue.Parked(in.routes[0].Targets[0], key))
}

func containsRun(in *Source, key []byte, queued [][]byte) bool {
	var m functions.Message
	for _, chunk := range queued {
		for len(chunk) > 0 {
			n, err := functions.ParseMessage(chunk, &m)
			if err != nil {
				return false // the executor reports the error
			}
			// A topic may have the schedule's name.
			if m.Kind == functions.KindIngress && m.Target == in.routes[0].Targets[0] && bytes.Equal(m.Key, key) && output.OriginTopic(m.Ext) == in.spec.ID {
				return true
			}
			chunk = chunk[n:]
		}
	}
	return false
}

// firingKey returns the key for one firing of a schedule. A workflow runs once per key, so a
// schedule that starts one appends the time.
func firingKey(p *plan.Plan, route *plan.Route, record *router.Record) []byte {
	if p.Functions[route.Targets[0]].Workflow == nil || route.Handlers != nil && route.Handlers[0] != "" {
		return record.Key
	}
	return time.UnixMilli(record.Time).UTC().AppendFormat(append(bytes.Clone(record.Key), '-'), time.RFC3339Nano)
}
