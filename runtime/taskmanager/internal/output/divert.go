package output

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// Divert rewrites an outbox so that one refused record goes to the dead-letter topic, in the same
// transaction as the other records. refusals are that record's refusals, oldest first.
func Divert(p *plan.Plan, outbox [][]byte, refusals []wire.Refused) ([][]byte, error) {
	d := &refusals[0]
	var rewritten [][]byte
	index := 0
	for _, chunk := range outbox {
		for record, err := range router.EgressRecords(chunk) {
			if err != nil {
				return nil, err
			}
			r := *record
			if index == d.Record {
				r = diverted(p, r, refusals)
			}
			router.PutEgress(roomIn(&rewritten, r.Size()), &r)
			index++
		}
	}
	if d.Record > index { // Earlier releases number the marker as the record after the last.
		return nil, plan.Fatal(fmt.Errorf("outbox %d of lane %s has %d records, so record %d cannot be diverted", d.Number, d.Lane, index, d.Record))
	}
	return rewritten, nil
}

// diverted returns the dead letter for a record. It is stripped once for each time that the
// dead-letter topic refused it as too large. Egress.Check cannot decide this: during recovery it
// may not know the topic's limit, and stripped data is lost.
func diverted(p *plan.Plan, r router.EgressRecord, refusals []wire.Refused) router.EgressRecord {
	l := Letter{
		Topic: p.DefaultDeadLetter(), Key: r.Key, Value: r.Value, Ext: slices.Clone(r.Ext),
		Cause: refusals[0].Cause, Where: deadletter.DivertedFrom + string(r.Topic), Function: "diverted",
	}
	for _, refused := range refusals {
		if !refused.Large || refused.Topic != l.Topic {
			continue
		}
		if string(r.Topic) == l.Topic { // already a dead letter: keep its original cause and source
			l.Cause, l.Where = cmp.Or(header(l.Ext, LetterCause), l.Cause), cmp.Or(header(l.Ext, LetterWhere), l.Where)
		}
		l.strip()
	}
	for _, h := range [][2]string{{LetterCause, l.Cause}, {LetterWhere, l.Where},
		{LetterAttempts, strconv.Itoa(1)}, {LetterJob, p.Job.Name}, {deadletter.HeaderUID, p.UID},
		{LetterTime, time.Now().UTC().Format(time.RFC3339Nano)}} {
		l.Ext = functions.AppendHeader(l.Ext, []byte(h[0]), []byte(h[1]))
	}
	if ref := header(r.Ext, deadletter.HeaderRef); ref != "" && header(r.Ext, deadletter.HeaderUID) == p.UID {
		l.Ext = functions.AppendHeader(l.Ext, []byte(deadletter.HeaderRef), []byte(ref))
	}
	r.Topic, r.Key, r.Value, r.Ext = []byte(l.Topic), l.Key, l.Value, l.Ext
	return r
}

// header returns the value of the last header with the given name, or "".
func header(ext []byte, name string) (last string) {
	for tag, v := range functions.Exts(ext) {
		if key, value, ok := functions.SplitHeader(v); tag == functions.TagHeader && ok && string(key) == name {
			last = string(value)
		}
	}
	return last
}
