package ingress

import (
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
)

// NoteRepeats takes the restored positions of a source. Call it before the first poll.
func (rd *Reader) NoteRepeats(source string, restored []router.Position) {
	in := rd.Sources.find(source)
	in.repeats = map[router.Partition]router.Position{}
	for _, p := range restored {
		if p.Offset < p.RepeatsBefore {
			in.repeats[p.Partition] = p
		}
	}
}

// repeatsBefore returns the RepeatsBefore of an offset in the log of at, or 0 if it has passed that.
func (in *Source) repeatsBefore(at *router.Position, offset int64) int64 {
	p := in.repeats[at.Partition]
	if offset >= p.RepeatsBefore || p.TopicID != at.TopicID {
		return 0
	}
	return p.RepeatsBefore
}

// markReread makes the job hold the calls of a fetch, if an operator has set its offsets back.
func (rd *Reader) markReread(in *Source, fetch *router.Fetch) {
	s := rd.Scope
	replays := s.Report.Rereads && s.Era != "" && in.spec.Kafka() && (in.ReadsAgain() || s.Report.Stuck)
	if !replays && (len(fetch.Records) == 0 || in.repeatsBefore(&fetch.Next, fetch.Records[0].Offset) == 0) {
		return
	}
	era := identity.Reread
	if s.Era == "" || !s.Report.Holds(s.Now+time.Hour.Milliseconds()-era.Waited()) {
		era = identity.Dropped // the report has ended, or soon will; this era holds calls without one
	}
	in.marks = era.Replace(in.marks)
}
