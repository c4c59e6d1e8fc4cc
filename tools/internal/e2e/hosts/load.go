package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	keys     = 10 // of each job, for HTTP and again for Kafka
	interval = 250 * time.Millisecond
	// A TaskManager writes to storage only if a checkpoint exceeds 64 KiB. In events that involve
	// storage, one request in largeEvery stores largeBytes of random data.
	largeEvery, largeBytes = 4, 72 << 10
)

// load sends HTTP requests and Kafka records to jobs during one event.
type load struct {
	large            bool
	timeout          time.Duration // of a request
	draining         chan struct{} // closed to start no more messages
	senders, readers sync.WaitGroup

	mu       sync.Mutex
	refusals map[int]int // error responses of servers that were not being stopped, by status
	example  string      // the first of them
}

// start sends until draining is closed, and retries and reads output until ctx ends.
func (l *load) start(ctx context.Context, j *job) {
	for i := range keys {
		l.senders.Go(func() { l.call(ctx, j, i) })
	}
	l.senders.Go(func() { l.produce(ctx, j) })
	l.readers.Go(func() {
		for ctx.Err() == nil {
			if err := j.readOutput(ctx); err != nil {
				j.model.fail(fmt.Errorf("read output: %w", err))
			}
		}
	})
}

// next waits for the next message, and reports whether to send it. All senders wake together, so
// that they share a checkpoint.
func (l *load) next(ctx context.Context) bool {
	running := sleep(ctx, time.Until(time.Now().Truncate(interval).Add(interval)))
	select {
	case <-l.draining:
		return false
	default:
		return running
	}
}

// call is the client of one key. After any error it repeats the request at the next server.
func (l *load) call(ctx context.Context, j *job, client int) {
	key := fmt.Sprint("http", client)
	for entry := client; l.next(ctx); {
		n, body := j.model.send(key), "x"
		if l.large && (n+client)%largeEvery == 0 {
			random := make([]byte, largeBytes)
			rand.Read(random)
			body = base64.StdEncoding.EncodeToString(random)
		}
		for !l.try(ctx, j, servers[entry%len(servers)], key, n, body) {
			entry++
			if !sleep(ctx, interval) {
				return
			}
		}
	}
}

// try sends request n of a key to one server, and reports whether it succeeded.
func (l *load) try(ctx context.Context, j *job, host, key string, n int, body string) bool {
	port := dataPort
	if slices.Contains(jobManagers, host) {
		port = controlPort
	}
	stopping := j.nodes[host].stopping.Load()
	status, reply := exchange(ctx, l.timeout, http.MethodPost, fmt.Sprintf("http://%v:%d/n/%s/in/test/count/%s", ip(host), port, j.name, key), body,
		http.Header{"Authorization": {"Bearer " + j.invoker}, "Idempotency-Key": {fmt.Sprint(n)}})
	if status == http.StatusOK {
		j.model.reply(key, reply)
		return true
	}
	if status != 0 && !stopping && !j.nodes[host].stopping.Load() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.refusals[status]++
		if l.example == "" {
			l.example = fmt.Sprintf("%s at %s: %d %.300s", host, time.Now().Format("15:04:05.000"), status, reply)
		}
	}
	return false
}

func (l *load) produce(ctx context.Context, j *job) {
	for l.next(ctx) {
		for i := range keys {
			key := fmt.Sprint("kafka", i)
			j.model.send(key)
			j.kafka.Produce(ctx, kgo.KeyStringRecord(key, "x"), func(_ *kgo.Record, err error) {
				if err != nil && ctx.Err() == nil {
					j.model.fail(fmt.Errorf("write input: %w", err))
				}
			})
		}
	}
}
