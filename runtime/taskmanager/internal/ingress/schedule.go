package ingress

import (
	"bytes"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// AddSchedule adds a schedule, whose runs spec routes like the records of a topic.
func (rd *Reader) AddSchedule(s *functions.Schedule, spec *functions.Ingress, source router.Ingress) {
	rd.add(Source{spec: spec, Ingress: source, scheduled: true, skipOverlap: s.Overlap == functions.OverlapSkip})
}

// overlaps reports whether an earlier run is still queued or parked. It scans the queue, which is
// small whenever sources are polled.
func (rd *Reader) overlaps(in *Source, record *router.Record) bool {
	key := in.routes[0].Key(0, record.Key)
	if containsRun(in, key, rd.queue.Chunks()) {
		return true
	}
	return containsRun(in, key, rd.queue.Parked(in.routes[0].Targets[0], key))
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
