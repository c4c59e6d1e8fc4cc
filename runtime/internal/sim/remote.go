package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/taskmanager"
)

const (
	porterType      = "remote/porter"
	kafkaRecordType = "type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord"
)

func (p *parcelPlan) remoteModule(described bool) functions.Module {
	retry := functions.Retry{Attempts: 2, Backoff: 100 * time.Millisecond, MaxBackoff: time.Second}
	m := functions.Module{File: functions.WildcardOf(porterType), DeadLetter: returnsTopic, Retry: retry, Endpoints: []functions.Endpoint{{
		Functions: typeName(porterType).AnyName(), URL: "http://porter.invalid", CallTimeout: time.Minute,
		Connections: p.connections, MaxBytes: 1 << 20, Retry: &retry,
	}}}
	if described {
		m.Endpoints[0].URL += endpointurl.ExtendedSuffix
		m.Endpoints[0].Types = &functions.EndpointTypes{}
	}
	m.DescribeRemote()
	return m
}

// endpoint implements taskmanager.EndpointClient.
type endpoint struct {
	process *process
	ctx     context.Context
	cancel  context.CancelFunc
	handled map[visit]bool // under world.mu
}

func (p *process) endpoint(_ string, spec *functions.Endpoint) (taskmanager.EndpointClient, error) {
	ctx, cancel := context.WithCancel(p.ctx)
	e := &endpoint{p, ctx, cancel, map[visit]bool{}}
	if spec.URL == walletURL {
		return &walletService{endpoint: e}, nil
	}
	return e, nil
}

func (e *endpoint) Close() { e.cancel() }

func (e *endpoint) Post(name string, body []byte) ([]byte, error) {
	batch, extended := proto(body).field(100), proto(body).field(101)
	if extended != nil {
		batch = extended
	}
	address := fmt.Sprintf("%s/%s", name, batch.field(1).field(3))
	if e.process.roundTrip(e.ctx, "remote/"+address) != proceed {
		return nil, fmt.Errorf("%w: %w", statefun.ErrUnavailable, errConnection)
	}
	if extended != nil {
		return e.splittingPorter(address, batch)
	}
	return porter(address, batch)
}

// porter is the remote function. Like hub, it counts parcels, writes receipts and sends them on. It
// maps an InvocationBatchRequest of StateFun's protocol to a FromFunction message.
func porter(address string, batch proto) (proto, error) {
	state := batch.field(2)
	if state == nil {
		return protoField(101, protoField(1, protoField(1, proto("count")), protoField(3, proto(statefun.BytesType)))), nil
	}
	var n int64
	if stored := state.field(2).field(3); stored != nil {
		if err := json.Unmarshal(stored, &n); err != nil {
			return nil, err
		}
	}
	var effects []proto
	for _, invocation := range batch.fields(3) {
		var p parcel
		if err := json.Unmarshal(invocation.field(2).field(3), &p); err != nil {
			return nil, err
		}
		if p.stop() == stopBrokenRemote {
			return nil, errOrdered
		}
		n++
		effects = append(effects, porterEffects(address, p, n))
	}
	return protoField(100, append(effects, countMutation(n))...), nil
}

// porterEffects returns the effects of an address's nth parcel.
func porterEffects(address string, p parcel, n int64) proto {
	record := protoStrings(address, string(encode(receipt{Parcel: p, Count: n})), receiptsTopic)
	effects := protoField(4, protoStrings(strings.Split(receiptsEgress, "/")...), typedValue(3, kafkaRecordType, record))
	if next, ok := p.next(address, n); ok {
		function, key := next.address()
		target := protoStrings(append(strings.Split(function, "/"), key)...)
		effects = append(effects, protoField(2, protoField(1, target), typedValue(2, statefun.BytesType, encode(next)))...)
	}
	return effects
}

func countMutation(n int64) proto {
	return protoField(1, protoOne(1), protoField(2, proto("count")), typedValue(3, statefun.BytesType, encode(n)))
}

// splittingPorter is porter on Weir's SDK. It stops at a failure, and runs out of time at every
// fourth parcel.
func (e *endpoint) splittingPorter(address string, batch proto) (proto, error) {
	var n int64
	if stored := batch.field(2).field(2).field(3); stored != nil {
		if err := json.Unmarshal(stored, &n); err != nil {
			return nil, err
		}
	}
	var result []proto
	done := 0
	for _, invocation := range batch.fields(3) {
		var p parcel
		if err := json.Unmarshal(invocation.field(2).field(3), &p); err != nil {
			return nil, err
		}
		if done > 0 && n%4 == 0 {
			e.process.world.reach("unfinished batch")
			break
		}
		e.checkDelivery(p, string(batch.field(9)[done*statefun.IDBytes:][:statefun.IDBytes]))
		if p.stop() == stopBrokenRemote {
			if done > 0 {
				e.process.world.reach("failure in a batch")
			}
			result = append(result, protoField(6, protoField(2, proto(errOrdered.Error()))))
			break
		}
		n++
		result = append(result, porterEffects(address, p, n), protoVarint(8, done))
		done++
	}
	if done > 0 {
		result = append(result, countMutation(n))
	}
	return protoField(102, append(result, protoVarint(9, done))...), nil
}

// checkDelivery checks that a handler that succeeds runs once in each attempt of a task, and that
// each visit has one ID of its own.
func (e *endpoint) checkDelivery(p parcel, id string) {
	w := e.process.world
	w.mu.Lock()
	repeated := e.handled[p.visit()]
	e.handled[p.visit()] = p.stop() != stopBrokenRemote
	if w.remoteIDs == nil {
		w.remoteIDs, w.remoteVisits = map[visit]string{}, map[string]visit{}
	}
	earlier, again := w.remoteIDs[p.visit()]
	owner, used := w.remoteVisits[id]
	w.remoteIDs[p.visit()], w.remoteVisits[id] = id, p.visit()
	w.mu.Unlock()
	switch {
	case repeated:
		w.violate("remote", "the handler ran twice for %+v without a restart", p)
	case used && owner != p.visit():
		w.violate("remote", "%+v has the ID of %v", p, owner)
	case p.Time == 0: // a client may have repeated its request
	case w.plan.has("moves") || w.plan.has("cancels"): // a new job has IDs of its own
	case again && earlier != id:
		w.violate("remote", "%+v was delivered again with another ID", p)
	case again:
		w.reach("message ID")
	}
}

// proto is an encoded Protobuf message.
type proto []byte

// fields returns the values of a repeated, length-delimited field.
func (m proto) fields(number protowire.Number) (values []proto) {
	for len(m) > 0 {
		found, _, n := protowire.ConsumeField(m)
		if n < 0 {
			panic(fmt.Sprintf("sim: request to a remote function: %v", protowire.ParseError(n)))
		}
		if found == number {
			value, _ := protowire.ConsumeBytes(m[protowire.SizeTag(number):])
			values = append(values, value)
		}
		m = m[n:]
	}
	return values
}

// field returns a length-delimited field, or nil.
func (m proto) field(number protowire.Number) proto { return append(m.fields(number), nil)[0] }

func protoField(number protowire.Number, parts ...proto) proto {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

// protoOne returns a varint field with the value 1.
func protoOne(number protowire.Number) proto { return protoVarint(number, 1) }

func protoVarint(number protowire.Number, value int) proto {
	return protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), uint64(value))
}

// protoStrings returns the values as the fields 1, 2, and so on.
func protoStrings(values ...string) (m proto) {
	for i, value := range values {
		m = append(m, protoField(protowire.Number(i+1), proto(value))...)
	}
	return m
}

func typedValue(number protowire.Number, name string, value proto) proto {
	return protoField(number, protoStrings(name), protoOne(2), protoField(3, value))
}
