package ingress

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/kept"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/sdk/abi"
)

// Route converts a fetch to messages and sends each to its task. If direct is set, local messages
// go to the executor, which the caller must flush; otherwise they are queued.
func (rd *Reader) Route(in *Source, fetch *router.Fetch, direct bool) error {
	route := &in.routes[fetch.Topic]
	in.origin = in.appendOrigin(in.origin[:0], route, &fetch.Partition)
	module := -1 // the target's module, if the fast path applies
	if direct && !rd.replay.active && !in.unnamed && !in.scheduled && route.KeyHeader == "" && len(route.Targets) == 1 && route.RemoteNames == nil && route.Handlers == nil {
		module = rd.Scope.Plan.Functions[route.Targets[0]].Module
		in.origins = repeat(in.origins, in.origin, min(len(fetch.Records), batch.MaxMessages))
	}
	for records := fetch.Records; len(records) > 0; {
		n := 0
		if module >= 0 && rd.Queue.ParkedBytes() == 0 && usual(&records[0]) {
			n = rd.takeUsual(in, fetch, records[:rd.Tracer.Unsampled(len(records))], rd.Executor.Batch(module))
		}
		var err error
		if n > 0 {
			rd.counts.Delivered += uint64(n)
			rd.Tracer.Pass(n)
			err = rd.Executor.RunIfFull(module)
		} else {
			n, err = 1, rd.takeAny(in, fetch, &records[0], direct)
		}
		if err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// usual reports whether a record is valid and has no headers.
func usual(r *router.Record) bool {
	return len(r.Headers) == 0 && !r.Oversized && len(r.Key) > 0 && len(r.Key) <= keyed.MaxKeyBytes && r.Value != nil
}

// takeUsual is the fast path of takeAny, for unsampled records with one target while no address is
// parked. It takes the leading usual records until the batch is full and returns their number. It
// saves 7% of BenchmarkEngine's instructions.
func (rd *Reader) takeUsual(in *Source, fetch *router.Fetch, records []router.Record, b *batch.Batch) (n int) {
	target, size, offset := in.routes[fetch.Topic].Targets[0], len(in.origin), offsetIn(in.origin, len(fetch.Partition.Topic))
	first, last := rd.Scope.Range()
	spent, groups := 0, rd.Scope.Groups
	for ; n < len(records) && usual(&records[n]) && !b.Full(); n++ {
		r, m := &records[n], &b.Messages[b.Len]
		ext := in.origins[b.Len*size:][:size:size]
		binary.LittleEndian.PutUint64(ext[offset:offset+8:offset+8], uint64(r.Offset))
		m.Target, m.Sender, m.Kind, m.Attempts, m.Time = target, functions.NoSender, functions.KindIngress, 0, r.Time
		m.Key, m.SenderKey, m.Value, m.Ext = r.Key, nil, r.Value, ext
		spent += len(r.Key) + len(r.Value)
		hash := functions.Hash(r.Key)
		if group := functions.GroupOf(hash, groups); int(group) < first || int(group) >= last {
			rd.Exchange.Send(functions.Owner(group, groups, rd.Scope.Tasks), m)
			continue
		}
		b.Link(hash)
	}
	rd.Account.Charge(quota.IngressBytes, int64(spent))
	return n
}

// takeAny converts a record to one message per target.
func (rd *Reader) takeAny(in *Source, fetch *router.Fetch, record *router.Record, direct bool) error {
	if in.skipOverlap && rd.overlaps(in, record) {
		rd.countSkipped()
		return nil
	}
	rd.Account.Charge(quota.IngressBytes, int64(len(record.Key)+len(record.Value)))
	route := &in.routes[fetch.Topic]
	if in.scheduled && !in.gated {
		record.Key = firingKey(rd.Scope.Plan, route, record)
	}
	if rd.replay.active && rd.replay.skips(route, record) {
		rd.countSkipped()
		return nil
	}
	key, bad, policy := admit(in.spec, route, record)
	if bad != "" {
		if bad == noKey || undecoded(in.spec, record) { // a later version may accept it
			record = redrivable(in.spec, record)
		}
		return rd.reject(in, fetch, record, bad, policy)
	}
	from := len(in.ext) // earlier messages keep their slices if ext grows
	if rd.Tracer != nil {
		in.ext = rd.Tracer.Sample(in.ext, record)
	}
	in.ext = appendRecordExt(in.ext, in.origin, len(fetch.Partition.Topic), record)
	if in.gated {
		in.ext = functions.AppendExt(in.ext, tags.Schedule, firingKey(rd.Scope.Plan, route, record))
	}
	var message functions.Message // filled field by field, as in Batch.Add
	message.Sender, message.Kind, message.Time = functions.NoSender, functions.KindIngress, record.Time
	message.Key, message.Value, message.Ext = key, record.Value, in.ext[from:len(in.ext):len(in.ext)]
	if in.unnamed {
		message.Ext = identifyUnnamed(in.spec, fetch.Partition.Topic, record, &message)
	}
	// Each header takes 10 bytes here that the ingress's size limit does not count.
	if len(record.Headers) > 0 && message.Size() > functions.MaxMessageBytes {
		bad := fmt.Sprintf("record with its headers needs a message of %d bytes; the limit is %d", message.Size(), functions.MaxMessageBytes)
		return rd.reject(in, fetch, record, bad, in.spec.Invalid.Oversize)
	}
	rd.counts.Delivered++
	return rd.send(route, &message, direct)
}

// handlerOverhead is what abi.AppendForHandler adds, apart from the handler's name.
const handlerOverhead = 12 + len(abi.HeaderHandler) + len(abi.HeaderSource)

// handlerBufferBytes is the size of the buffers that the extensions of forHandler share.
const handlerBufferBytes = 16 << 10

// forHandler returns a record's extensions for a named handler. They are never overwritten.
func (rd *Reader) forHandler(ext []byte, handler string) []byte {
	if size := len(ext) + handlerOverhead + len(handler); size > cap(rd.addressed) {
		rd.addressed = make([]byte, 0, max(size, handlerBufferBytes))
	}
	ext = abi.AppendForHandler(rd.addressed, ext, handler)
	rd.addressed = ext[len(ext):]
	return slices.Clip(ext)
}

// send sends a message to each target of a route. It overwrites the message's target and key.
func (rd *Reader) send(route *plan.Route, message *functions.Message, direct bool) error {
	key, ext := message.Key, message.Ext
	hash := functions.Hash(key)
	owner := functions.Owner(functions.GroupOf(hash, rd.Scope.Groups), rd.Scope.Groups, rd.Scope.Tasks)
	for i, target := range route.Targets {
		message.Target, message.Ext = target, ext
		if route.Handlers != nil && route.Handlers[i] != "" {
			message.Ext = rd.forHandler(ext, route.Handlers[i])
		}
		if route.RemoteNames != nil {
			message.Key = route.Key(i, key)
			hash = functions.Hash(message.Key)
			owner = functions.Owner(functions.GroupOf(hash, rd.Scope.Groups), rd.Scope.Groups, rd.Scope.Tasks)
		}
		switch {
		case rd.replay.active && rd.replay.drops(rd.Scope.Plan.Functions[target].Name, message.Key, offsetOf(message)):
		case owner != rd.Scope.ID:
			rd.Exchange.Send(owner, message)
		case !direct:
			rd.Queue.Append(message)
		default:
			if err := rd.Executor.Add(message, hash); err != nil {
				return err
			}
		}
	}
	message.Ext = ext
	return nil
}

func keyOf(route *plan.Route, record *router.Record) (key []byte) {
	if route.KeyHeader == "" {
		return record.Key
	}
	for _, h := range record.Headers {
		if h.Key == route.KeyHeader {
			key = h.Value
		}
	}
	return key
}

// admit returns a record's key, or why the record is invalid and the policy for that case.
func admit(spec *functions.Ingress, route *plan.Route, record *router.Record) (key []byte, bad string, policy functions.InvalidPolicy) {
	key = keyOf(route, record)
	switch {
	case len(key) > keyed.MaxKeyBytes:
		return nil, fmt.Sprintf("record key has %d bytes; the limit for keys is %d", len(key), keyed.MaxKeyBytes), spec.Invalid.Oversize
	case record.Oversized:
		return nil, fmt.Sprintf("record of %d bytes is larger than the limit of %d (invalid.maxBytes of ingress %s)", len(record.Key)+len(record.Value), spec.Invalid.MaxBytes, spec.ID), spec.Invalid.Oversize
	case len(key) == 0 && len(route.Steps) == 0:
		return nil, noKey, spec.Invalid.NoKey
	case record.Value == nil && spec.Invalid.Tombstone != functions.InvalidDeliver:
		return nil, "record has no value (a tombstone)", spec.Invalid.Tombstone
	}
	return key, "", ""
}

// reject applies a policy to an invalid record.
func (rd *Reader) reject(in *Source, fetch *router.Fetch, record *router.Record, bad string, policy functions.InvalidPolicy) error {
	where := output.Coordinates(fetch.Partition.Topic, fetch.Partition.ID, record.Offset)
	if rd.replay.active && rd.replay.skipsInvalid(&in.routes[fetch.Topic], record) {
		policy = functions.InvalidSkip
	}
	switch policy {
	case functions.InvalidSkip:
		rd.countSkipped()
		return nil
	case functions.InvalidFail:
		return plan.Fatal(fmt.Errorf("ingress %s, %s: %s; the ingress's policy for such records is fail", in.spec.ID, where, bad))
	}
	rd.counts.DeadLettered++
	letter := output.Letter{Topic: in.spec.Invalid.DeadLetter, Cluster: in.cluster, Key: record.Key, Value: record.Value, Cause: bad, Where: where}
	for _, h := range record.Headers {
		letter.Ext = functions.AppendHeader(letter.Ext, []byte(h.Key), h.Value)
	}
	return rd.Output.DeadLetter(&letter)
}

// setMarks sets the extensions that name the cause of a fetch's records. If identity is nil, their
// tags.Origin derives from their topic. repeated says that the job had read them before a restore.
func (rd *Reader) setMarks(in *Source, fetch *router.Fetch, identity []byte, repeated bool) {
	in.marks = in.marks[:0]
	if in.readsInitial() {
		in.marks = loading.Mark(in.marks, in.spec.ID)
	} else if in.ReadsAgain() || rd.Replayer.Holds {
		in.marks = loading.Mark(in.marks, loading.ReplayMark+rd.Replayer.Mark)
	} else if in.backlogged {
		in.marks = loading.Mark(in.marks, loading.CatchUp)
	}
	if repeated && rd.Replayer.Quiet {
		in.marks = functions.AppendExt(in.marks, tags.Quiet, nil)
	}
	// The positions before the restore are unknown after a backup, if they were damaged, or after the
	// replay has ended. A schedule's runs are in order, and have their planned times.
	unknown := len(rd.Replayer.Reached) == 0 && (in.ReadsAgain() || rd.Scope.Report.Stuck) ||
		in.scheduled && len(fetch.Records) > 0 && fetch.Records[0].Time <= rd.Scope.Report.OriginalGone
	if !repeated && !unknown {
		in.marks = rd.Scope.Era.Append(in.marks)
	}
	if rd.Scope.Backdates() {
		in.marks = rd.firstRead(in, repeated || unknown).Append(in.marks)
	}
	if rd.Scope.Secret == nil {
		return
	}
	in.unnamed = identity == nil && fetch.Next.TopicID == [kept.OriginBytes]byte{}
	if identity == nil {
		identity = in.topicIdentity(fetch)
	}
	in.marks = functions.AppendExt(in.marks, tags.Origin, identity)
}

// firstRead returns when the job first read the records that a source delivers during a replay.
func (rd *Reader) firstRead(in *Source, repeated bool) loading.Span {
	switch {
	case !repeated:
		return loading.At(rd.Scope.Now)
	case in.spec.File != nil: // its timestamps are the time of reading
		return loading.At(max(rd.Scope.Replayed.From, rd.Scope.HeldAt))
	}
	return rd.Scope.Replayed
}

// topicIdentity includes the source's ID, because two ingresses can read one topic.
func (in *Source) topicIdentity(fetch *router.Fetch) []byte {
	sum := sha256.Sum256(append([]byte(in.spec.ID), fetch.Next.TopicID[:]...))
	return sum[:kept.OriginBytes]
}

// appendOrigin appends the extensions common to a partition's records: the value type, the marks,
// and coordinates with offset 0.
func (in *Source) appendOrigin(b []byte, route *plan.Route, from *router.Partition) []byte {
	b = append(append(b, route.TypeExt...), in.marks...)
	b = append(b, byte(functions.TagCoordinates), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(12+len(from.Topic)))
	b = binary.LittleEndian.AppendUint32(b, uint32(from.ID))
	b = binary.LittleEndian.AppendUint64(b, 0)
	return append(b, from.Topic...)
}

// offsetIn returns the position of the offset in an origin whose topic has the given length.
func offsetIn(origin []byte, topic int) int { return len(origin) - topic - 8 }

// repeat is bytes.Repeat into the memory of b.
func repeat(b, part []byte, n int) []byte {
	b = slices.Grow(b[:0], n*len(part))[:n*len(part)]
	for at := copy(b, part); at < len(b); {
		at += copy(b[at:], b[:at])
	}
	return b
}

// appendRecordExt appends a record's extensions. topic is the length of the topic name in origin.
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

// redisIDHeader has the ID of a stream's entry. It follows the headers from the entry's fields.
const redisIDHeader = "redis-id"

// identifyUnnamed returns the extensions of m, which was made from a record of a log without an ID.
// Such a log reuses its offsets if it is recreated, and those of Redis shift if entries are deleted.
func identifyUnnamed(spec *functions.Ingress, topic string, record *router.Record, m *functions.Message) []byte {
	if spec.Redis == nil {
		return identity.Of(m).At(record.Time).Replace(m.Ext)
	}
	for _, h := range slices.Backward(record.Headers) {
		if h.Key == redisIDHeader {
			return identity.ID{}.With("entry", []byte(spec.ID), []byte(topic), h.Value, m.Key).Replace(m.Ext)
		}
	}
	return identity.Without(m.Ext, tags.Origin)
}
