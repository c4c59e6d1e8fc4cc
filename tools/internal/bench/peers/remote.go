package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	weirbinary "github.com/weir-run/weir/internal/testenv/binary"
)

// remoteRate is the load of a latency run with remote functions, which both systems sustain.
const remoteRate = 1000

// remoteModule is the module.yaml of both systems.
const remoteModule = `kind: io.statefun.endpoints.v2/http
spec:
  functions: remote/*
  urlPathTemplate: http://%[1]s/%[5]s
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: bench/in
  address: %[2]s
  consumerGroupId: %[3]s
  startupPosition: {type: earliest}
  topics: [{topic: %[4]s, valueType: bench/record, targets: [remote/count]}]
---
kind: io.statefun.kafka.v1/egress
spec:
  id: bench/out
  address: %[2]s
  deliverySemantic: {type: exactly-once, transactionTimeout: 15min}
  properties: [linger.ms: "5", batch.size: "262144"]
`

func (c *contest) remote(ctx context.Context, work, weir, kafka, only string) error {
	if min(c.records, c.keys, int64(c.seconds), int64(c.tasks)) < 1 {
		return errors.New("-remote needs positive -records, -keys, -seconds and -tasks")
	}
	if err := c.prepare(ctx, work, weir, nil, nil); err != nil {
		return err
	}
	return c.withKafka(ctx, kafka, func() error { return c.runRemote(ctx, only == weirName) })
}

// runRemote compares Weir and StateFun as hosts of one remote function, which this process serves.
// StateFun checkpoints every second for throughput, and every 100 ms for latency. If alone is set, only
// Weir runs.
func (c *contest) runRemote(ctx context.Context, alone bool) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	handler, err := remoteCounter()
	if err != nil {
		return err
	}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }() // a failure stalls the output, which is reported
	defer server.Close()
	if !alone {
		if _, err := c.systems["statefun"].prepare(ctx); err != nil {
			return err
		}
	}
	c.rate = remoteRate
	var rows [2]row
	for i, setting := range [][3]string{{weirName, auto, auto}, {"statefun", "1000", "100"}} {
		r, id := &rows[i], "remote-"+setting[0]
		r.entry = entry{System: setting[0], Delivery: exactlyOnce, Interval: setting[1]}
		c.systems[r.System] = &remoteHost{system: c.systems[r.System], weir: c.weir, function: listener.Addr().String()}
		if r.Throughput, err = c.drain(ctx, r.entry, id+"-drain"); err != nil {
			return err
		}
		fmt.Println(r.line())
		r.Interval = setting[2]
		if r.Latency, err = c.latency(ctx, c.assign(r.entry, id+"-timed", id+"-timed-in")); err != nil {
			return err
		}
		fmt.Println(row{entry: r.entry, Latency: r.Latency}.line())
		if alone {
			return nil
		}
	}
	weir, peer := rows[0], rows[1]
	fmt.Printf("Weir / StateFun: host CPU per record %.2fx, p99 at %d records/s %.2fx, memory %.2fx\n",
		peer.Throughput.PerCPUSecond/weir.Throughput.PerCPUSecond, remoteRate, weir.Latency.P99/peer.Latency.P99,
		weir.Throughput.ResidentMB/peer.Throughput.ResidentMB)
	return nil
}

// remoteHost starts a system with remoteModule instead of its own counter.
type remoteHost struct {
	system
	weir, function string
}

func (h *remoteHost) start(ctx context.Context, a assignment) (process, error) {
	module := fmt.Sprintf(remoteModule, h.function, a.brokers, a.id, a.in, a.out)
	if a.System == weirName {
		module += fmt.Sprintf("---\nkind: weir.v1/job\nspec: {name: %s, parallelism: %d}\n", a.id, a.tasks)
	}
	dir := filepath.Join(a.dir, "state") // where KeyedCounter.java looks for it
	if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(module), 0o644)); err != nil {
		return nil, err
	}
	if a.System != weirName {
		return h.system.start(ctx, a)
	}
	return startWeir(ctx, a.dir, weirbinary.Config{Path: h.weir}, func(s *weirbinary.Server) error { return s.Deploy(ctx, dir, a.id) })
}

// remoteCounter is the counter on StateFun's Go SDK. The URL's path names the output topic.
func remoteCounter() (http.Handler, error) {
	type topicKey struct{}
	log.SetOutput(io.Discard) // the SDK logs every state registration
	count, egress := statefun.ValueSpec{Name: "count", ValueType: statefun.Int64Type}, statefun.TypeNameFrom("bench/out")
	builder := statefun.StatefulFunctionsBuilder()
	err := builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("remote/count"), States: []statefun.ValueSpec{count},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, m statefun.Message) error {
			var n int64
			ctx.Storage().Get(count, &n)
			ctx.Storage().Set(count, n+1)
			value := bytes.Clone(m.RawValue())
			binary.BigEndian.PutUint64(value[8:], uint64(n+1))
			ctx.SendEgress(statefun.KafkaEgressBuilder{Target: egress, Topic: ctx.Value(topicKey{}).(string), Key: ctx.Self().Id, Value: value})
			return nil
		}),
	})
	handler := builder.AsHandler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), topicKey{}, r.URL.Path[1:])))
	}), err
}
