package taskmanager

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
)

// ingress is one ingress of a job as its task sees it.
type ingress struct {
	spec     *functions.Ingress
	source   router.Ingress
	routes   []plan.Route                         // per topic of spec
	consumed map[router.Partition]router.Position // past the last record taken
	lag      map[router.Partition]int64
	cluster  int // for dead letters; index into program.clusters
	ext      []byte
	origin   []byte // what the extensions of a fetch's records begin with
	origins  []byte // that once for each place of a batch, as the Ext of a usual record: the next batch writes its offsets there
	timed    bool   // a schedule: its runs do not wait for what is in the mailbox
	alone    bool   // of a schedule: a run is left out while the one before it is not done
	started  bool   // before this attempt: its starts were known then
	settled  bool   // its starts are known, and in this epoch or an earlier one
	missed   bool   // a snapshot was taken before its offsets were resolved
}

// timeDependent reports whether the ingress's start or end offsets depend on when they are resolved.
func (in *ingress) timeDependent() bool {
	start := in.spec.Start.Type
	return in.spec.Bounded != nil || !in.started && start != "" && start != "earliest"
}

// unresolved returns the ID of a time-dependent ingress whose offsets are not resolved yet, or "".
// The job is not reported as running until a checkpoint has no such ingress.
func (t *task) unresolved() (id string) {
	for i := range t.ingresses {
		if in := &t.ingresses[i]; !in.settled && in.timeDependent() {
			in.missed, id = true, in.spec.ID
		}
	}
	return id
}

// settle makes an epoch of the starts of ingresses, as soon as they are resolved: until a checkpoint holds them a recovery
// would resolve them again, and "latest" would skip what came since.
func (t *task) settle() {
	for i := range t.ingresses {
		in := &t.ingresses[i]
		if in.settled {
			continue
		}
		if _, in.settled = in.source.Positions(); in.settled { // also without a partition: those that come are read from their beginning
			t.scope.Changed()
			if in.missed {
				t.worker.want(wire.Want{Now: true})
			}
		}
	}
}

// poll takes one fetch and makes messages of its records. Ingress order is kept: a partition belongs to one task, and
// what it sends to one address goes one way. With nothing in the mailbox the task's own messages pass it by: they go into
// batches as views of the fetch and have all been run when poll returns, which leaves nothing of them to snapshots.
func (t *task) poll(in *ingress) error {
	fetch := in.source.Poll(t.fetchLimit())
	if fetch == nil {
		return nil
	}
	t.scope.Worked = true
	t.scope.Changed()
	straight := t.queue.Bytes() == 0
	if straight {
		t.executor.Reset()
		if err := t.readAheadOfRecords(in, fetch); err != nil {
			return err
		}
	}
	in.ext = in.ext[:0]
	if err := t.take(in, fetch, straight); err != nil {
		return err
	}
	if straight {
		if err := t.executor.Flush(); err != nil {
			return err
		}
	}
	if n := len(fetch.Records); n > 0 {
		t.output.Sample(fetch.Records[n-1].Time)
	}
	in.consumed[fetch.Partition] = fetch.Next
	t.scope.Stats.In.Add(uint64(len(fetch.Records)))
	t.scope.Stats.Lag.Add(max(fetch.HighWater-fetch.Next.Offset, 0) - in.lag[fetch.Partition])
	in.lag[fetch.Partition] = max(fetch.HighWater-fetch.Next.Offset, 0)
	t.meter.Fetched(in.spec.ID, in.lag, fetch)
	return nil
}

// take makes messages of records, and brings each on its way.
func (t *task) take(in *ingress, fetch *router.Fetch, straight bool) error {
	route := &in.routes[fetch.Topic]
	in.origin = appendOrigin(in.origin[:0], route, &fetch.Partition)
	module := -1 // of usual records
	if straight && !in.alone && route.KeyHeader == "" && len(route.Targets) == 1 {
		module = t.scope.Plan.Functions[route.Targets[0]].Module
		in.origins = repeat(in.origins, in.origin, min(len(fetch.Records), batch.MaxMessages))
	}
	for records := fetch.Records; len(records) > 0; {
		n := 0
		if module >= 0 && t.queue.ParkedBytes() == 0 && usual(&records[0]) {
			n = t.takeUsual(in, fetch, records[:t.tracer.Unsampled(len(records))], t.executor.Batch(module))
		}
		var err error
		if n > 0 {
			t.tracer.Pass(n)
			err = t.executor.RunIfFull(module)
		} else {
			n, err = 1, t.takeAny(in, fetch, &records[0], straight)
		}
		if err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// usual says that a record has no headers, and nothing that an ingress would object to.
func usual(r *router.Record) bool {
	return len(r.Headers) == 0 && !r.Oversized && len(r.Key) > 0 && len(r.Key) <= keyed.MaxKeyBytes && r.Value != nil
}

// takeUsual is takeAny for the usual ones at the head of records, until their batch is full, and says how many these were. They have one target, nothing
// holds them back, and none is sampled. It takes a fifteenth of the instructions off BenchmarkEngine.
func (t *task) takeUsual(in *ingress, fetch *router.Fetch, records []router.Record, b *batch.Batch) (n int) {
	target, size, offset := in.routes[fetch.Topic].Targets[0], len(in.origin), offsetIn(in.origin, len(fetch.Partition.Topic))
	first, last := t.scope.Range()
	spent := 0
	for ; n < len(records) && usual(&records[n]) && !b.Full(); n++ {
		r, m := &records[n], &b.Messages[b.Len]
		ext := in.origins[b.Len*size:][:size:size]
		binary.LittleEndian.PutUint64(ext[offset:offset+8:offset+8], uint64(r.Offset))
		m.Target, m.Sender, m.Kind, m.Attempts, m.Time = target, functions.NoSender, functions.KindIngress, 0, r.Time
		m.Key, m.SenderKey, m.Value, m.Ext = r.Key, nil, r.Value, ext
		spent += len(r.Key) + len(r.Value)
		hash := functions.Hash(r.Key)
		if group := functions.GroupOf(hash, t.scope.Groups); int(group) < first || int(group) >= last {
			t.exchange.Send(functions.Owner(group, t.scope.Groups, t.scope.Tasks), m)
			continue
		}
		b.Link(hash)
	}
	t.account.Charge(quota.IngressBytes, int64(spent))
	return n
}

// takeAny makes the messages of a record, one for each target.
func (t *task) takeAny(in *ingress, fetch *router.Fetch, record *router.Record, straight bool) error {
	if in.alone && t.overlaps(in, record) {
		t.scope.Stats.Skipped.Add(1)
		return nil
	}
	t.account.Charge(quota.IngressBytes, int64(len(record.Key)+len(record.Value)))
	route := &in.routes[fetch.Topic]
	key, bad, policy := admit(in.spec, route, record)
	if bad != "" {
		return t.reject(in, fetch, record, bad, policy)
	}
	from := len(in.ext) // what a batch holds of it stays, also when it grows
	if t.tracer != nil {
		in.ext = t.tracer.Sample(in.ext, record)
	}
	in.ext = appendRecordExt(in.ext, in.origin, len(fetch.Partition.Topic), record)
	var message functions.Message // its fields one by one, as in batch.add
	message.Sender, message.Kind, message.Time = functions.NoSender, functions.KindIngress, record.Time
	message.Key, message.Value, message.Ext = key, record.Value, in.ext[from:len(in.ext):len(in.ext)]
	// To the limit of the ingress headers without name and value are nothing, and here they have 10 bytes each.
	if len(record.Headers) > 0 && message.Size() > functions.MaxMessageBytes {
		bad := fmt.Sprintf("record makes a message of %d bytes; the limit is %d", message.Size(), functions.MaxMessageBytes)
		return t.reject(in, fetch, record, bad, in.spec.Invalid.Oversize)
	}
	hash := functions.Hash(key)
	owner := functions.Owner(functions.GroupOf(hash, t.scope.Groups), t.scope.Groups, t.scope.Tasks)
	for _, target := range route.Targets {
		message.Target = target
		switch {
		case owner != t.scope.ID:
			t.exchange.Send(owner, &message)
		case !straight:
			t.queue.Append(&message)
		default:
			if err := t.executor.Add(&message, hash); err != nil {
				return err
			}
		}
	}
	return nil
}

// admit finds a record's key, or says what is wrong with the record and what its ingress does about that.
func admit(spec *functions.Ingress, route *plan.Route, record *router.Record) (key []byte, bad string, policy functions.InvalidPolicy) {
	key = record.Key
	if route.KeyHeader != "" {
		key = nil
		for _, h := range record.Headers {
			if h.Key == route.KeyHeader {
				key = h.Value
			}
		}
	}
	switch {
	case len(key) > keyed.MaxKeyBytes:
		return nil, fmt.Sprintf("record key has %d bytes; the limit for keys is %d", len(key), keyed.MaxKeyBytes), spec.Invalid.Oversize
	case record.Oversized:
		return nil, fmt.Sprintf("record of %d bytes is larger than the %d of ingress %s", len(record.Key)+len(record.Value), spec.Invalid.MaxBytes, spec.ID), spec.Invalid.Oversize
	case len(key) == 0:
		return nil, "record has no key", spec.Invalid.NoKey
	case record.Value == nil && spec.Invalid.Tombstone != functions.InvalidDeliver:
		return nil, "record has no value (a tombstone)", spec.Invalid.Tombstone
	}
	return key, "", ""
}

// reject applies the policy of an ingress to a record that cannot become a message.
func (t *task) reject(in *ingress, fetch *router.Fetch, record *router.Record, bad string, policy functions.InvalidPolicy) error {
	where := output.Coordinates(fetch.Partition.Topic, fetch.Partition.ID, record.Offset)
	switch policy {
	case functions.InvalidSkip:
		t.scope.Stats.Skipped.Add(1)
		return nil
	case functions.InvalidFail:
		return plan.Fatal(fmt.Errorf("ingress %s, %s: %s; its policy is fail", in.spec.ID, where, bad))
	}
	letter := output.Letter{Topic: in.spec.Invalid.DeadLetter, Cluster: in.cluster, Key: record.Key, Value: record.Value, Cause: bad, Where: where}
	for _, h := range record.Headers {
		letter.Ext = functions.AppendHeader(letter.Ext, []byte(h.Key), h.Value)
	}
	return t.output.DeadLetter(&letter)
}

// appendOrigin appends what travels with every record of a partition: value type, and coordinates with an offset of 0.
func appendOrigin(b []byte, route *plan.Route, from *router.Partition) []byte {
	b = append(b, route.TypeExt...)
	b = append(b, byte(functions.TagCoordinates), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(12+len(from.Topic)))
	b = binary.LittleEndian.AppendUint32(b, uint32(from.ID))
	b = binary.LittleEndian.AppendUint64(b, 0)
	return append(b, from.Topic...)
}

// offsetIn is where the offset stands in an origin with a topic of that length.
func offsetIn(origin []byte, topic int) int { return len(origin) - topic - 8 }

// repeat is bytes.Repeat into the memory of b.
func repeat(b, part []byte, n int) []byte {
	b = slices.Grow(b[:0], n*len(part))[:n*len(part)]
	for at := copy(b, part); at < len(b); {
		at += copy(b[at:], b[:at])
	}
	return b
}

// appendRecordExt appends what travels with a record: its origin, which ends with the offset and a topic of that length, and headers.
func appendRecordExt(b, origin []byte, topic int, record *router.Record) []byte {
	b = append(b, origin...)
	binary.LittleEndian.PutUint64(b[offsetIn(b, topic):], uint64(record.Offset))
	if record.Value == nil {
		b = functions.AppendExt(b, functions.TagTombstone, nil)
	}
	for _, h := range record.Headers {
		b = append(b, byte(functions.TagHeader), 0, 0, 0)
		b = binary.LittleEndian.AppendUint32(b, uint32(2+len(h.Key)+len(h.Value)))
		b = binary.LittleEndian.AppendUint16(b, uint16(len(h.Key)))
		b = append(b, h.Key...)
		b = append(b, h.Value...)
	}
	return b
}
