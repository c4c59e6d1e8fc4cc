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
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/taskmanager"
)

const (
	porterType      = "remote/porter"
	kafkaRecordType = "type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord"
)

func (p *parcelPlan) remoteModule() functions.Module {
	retry := functions.Retry{Attempts: 2, Backoff: 100 * time.Millisecond, MaxBackoff: time.Second}
	m := functions.Module{File: functions.WildcardOf(porterType), DeadLetter: returnsTopic, Retry: retry, Endpoints: []functions.Endpoint{{
		Functions: typeName(porterType).AnyName(), URL: "http://porter.invalid", CallTimeout: time.Minute,
		Connections: p.connections, MaxBytes: 1 << 20, Retry: &retry,
	}}}
	m.DescribeRemote()
	return m
}

// endpoint implements taskmanager.EndpointClient.
type endpoint struct {
	process *process
	ctx     context.Context
	cancel  context.CancelFunc
}

func (p *process) endpoint(string, *functions.Endpoint) (taskmanager.EndpointClient, error) {
	ctx, cancel := context.WithCancel(p.ctx)
	return &endpoint{p, ctx, cancel}, nil
}

func (e *endpoint) Close() { e.cancel() }

func (e *endpoint) Post(name string, body []byte) ([]byte, error) {
	batch := proto(body).field(100)
	address := fmt.Sprintf("%s/%s", name, batch.field(1).field(3))
	if e.process.roundTrip(e.ctx, "remote/"+address) != proceed {
		return nil, fmt.Errorf("%w: %w", statefun.ErrUnavailable, errConnection)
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
		record := protoStrings(address, string(encode(receipt{Parcel: p, Count: n})), receiptsTopic)
		effects = append(effects, protoField(4, protoStrings(strings.Split(receiptsEgress, "/")...), typedValue(3, kafkaRecordType, record)))
		if next, ok := p.next(address, n); ok {
			function, key := next.address()
			target := protoStrings(append(strings.Split(function, "/"), key)...)
			effects = append(effects, protoField(2, protoField(1, target), typedValue(2, statefun.BytesType, encode(next))))
		}
	}
	mutation := protoField(1, protoOne(1), protoField(2, proto("count")), typedValue(3, statefun.BytesType, encode(n)))
	return protoField(100, append(effects, mutation)...), nil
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
func protoOne(number protowire.Number) proto {
	return append(protowire.AppendTag(nil, number, protowire.VarintType), 1)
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
