package sim

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The steps of the parcel ingress.
const (
	splitType = "sim/split"
	sortType  = "sim/sort"
)

// recordKind determines what the ingress must do with a record.
type recordKind int

const (
	validRecord recordKind = iota
	filteredRecord
	malformedRecord
	oversizedRecord
	emptyRecord  // the first step has no output for it
	brokenRecord // the second step fails for its last parcel
)

// parcelRecord describes a record of parcelsTopic.
type parcelRecord struct {
	kind recordKind
	time int64
}

func (r parcelRecord) invalid() bool {
	return r.kind == malformedRecord || r.kind == oversizedRecord || r.kind == brokenRecord
}

// addTo adds the record to a fetch, as an ingress with a format and a filter would.
func (r parcelRecord) addTo(fetch *router.Fetch, record router.Record) {
	record.Time, record.Oversized = r.time, r.kind == oversizedRecord
	switch r.kind {
	case filteredRecord:
		fetch.Filtered++
	case malformedRecord:
		fetch.Rejected = append(fetch.Rejected, router.Rejected{Record: record, Cause: "malformed"})
	default:
		fetch.Records = append(fetch.Records, record)
	}
}

func (p *parcelPlan) ingress(cluster functions.Cluster) functions.Ingress {
	topic := functions.IngressTopic{Topic: parcelsTopic, Targets: []functions.TypeName{typeName(hubType)}}
	if p.steps > 0 {
		topic.Steps, topic.Distribution = []functions.TypeName{typeName(splitType), typeName(sortType)}, p.distribution
	}
	return functions.Ingress{
		ID: parcelsTopic, Cluster: cluster, Topics: []functions.IngressTopic{topic},
		Watermark: functions.Watermark{OutOfOrderness: outOfOrderness * time.Millisecond},
		Invalid:   functions.Invalid{NoKey: p.invalid, Tombstone: p.invalid, Oversize: p.invalid, Malformed: p.invalid, DeadLetter: returnsTopic},
	}
}

// split is the first step. It passes on each parcel of a record, and writes its receipt.
func split(c *runtimetest.Call) error {
	var parcels []parcel
	err := json.Unmarshal(c.Value, &parcels)
	for _, p := range parcels {
		c.Put(receiptsEgress, splitType, encode(receipt{Parcel: p}))
		p.Hop++
		c.Send("", "", encode(p))
	}
	return err
}

// sortParcel is the second step. It sets the key.
func sortParcel(c *runtimetest.Call) error {
	var p parcel
	if err := json.Unmarshal(c.Value, &p); err != nil {
		return err
	}
	if p.stop() == stopBrokenStep {
		return errOrdered
	}
	_, key := p.address()
	c.Send("", key, c.Value)
	return nil
}

// firstStops returns the start of the route of a parcel from the ingress.
func (p *parcelPlan) firstStops() []byte {
	if p.steps > 0 {
		return []byte{stopStep, stopStep} // split, and the hub that receives the output
	}
	return []byte{stopIngress}
}

// produceParcels writes up to 3 records to one partition. The last round also closes the windows,
// so that they fire during faults.
func (w *world) produceParcels() {
	r, steps := w.random, w.plan.parcels.steps
	partition := r.IntN(w.plan.partitions)
	clock := &w.timeline.clocks[partition]
	for range 1 + r.IntN(3) {
		*clock += r.Int64N(12)
		record := parcelRecord{time: 1 + *clock + r.Int64N(outOfOrderness+1)}
		if r.IntN(3) == 0 {
			record.kind = pick(r, filteredRecord, malformedRecord, oversizedRecord)
			if steps > 0 {
				record.kind = pick(r, record.kind, record.kind, emptyRecord, brokenRecord, brokenRecord)
			}
		}
		var parcels []parcel
		for range 1 + r.IntN(1+steps) {
			parcels = append(parcels, w.inputParcel(record.time))
		}
		switch record.kind {
		case emptyRecord:
			parcels = nil
		case brokenRecord:
			parcels = append(parcels, parcel{Route: string([]byte{stopStep, stopBrokenStep})})
		}
		w.produceRecord(partition, record, parcels...)
	}
	if w.left["parcels"] == 1 {
		w.closeWindows()
	}
}

func (w *world) inputParcel(eventTime int64) parcel {
	plan := &w.plan.parcels
	p := w.newParcel(plan.firstStops()...)
	p.Time = eventTime
	switch {
	case plan.remotes > 0 && w.random.IntN(8) == 0:
		p.Route += string(stopBrokenRemote)
	case w.plan.has("partialResults") && w.random.IntN(2) == 0: // fills batches
		p.Route += string([]byte{stopRemote, stopRemote, pick[byte](w.random, stopRemote, stopBrokenRemote)})
	case plan.windows > 0 && (!p.mayBeLate() || modelsLateness(&plan.window)):
		p.Route += string(stopWindow)
	}
	return p
}

// mayBeLate reports whether the route has a stop for which the watermark does not wait.
func (p parcel) mayBeLate() bool {
	return strings.ContainsAny(p.Route, string([]byte{stopDelay, stopWorkflow}))
}

// closeWindows ends each partition with a parcel that moves its watermark past all windows.
func (w *world) closeWindows() {
	for partition := range w.plan.partitions {
		w.ledger.lastID++
		p := parcel{ID: w.ledger.lastID, Route: string(w.plan.parcels.firstStops()), Time: slices.Max(w.timeline.clocks[:]) + 1000}
		w.produceRecord(partition, parcelRecord{time: p.Time}, p)
	}
}

func (w *world) produceRecord(partition int, record parcelRecord, parcels ...parcel) {
	r := Record{Key: "p", Value: string(encode(parcels))}
	if w.plan.parcels.steps == 0 {
		_, r.Key = parcels[0].address()
		r.Value = string(encode(parcels[0]))
	}
	w.scheduler.note("record of kind %d in partition %d: %s", record.kind, partition, r.Value)
	if record.kind == validRecord {
		w.ledger.parcels = append(w.ledger.parcels, parcels...)
	} else if record.invalid() && w.plan.parcels.invalid == functions.InvalidDeadLetter {
		w.ledger.rejected = append(w.ledger.rejected, r.Value)
	}
	w.logs.mu.Lock()
	w.logs.parcels[partition] = append(w.logs.parcels[partition], record)
	w.logs.mu.Unlock()
	w.logs.produceTo(parcelsTopic, partition, r)
}
