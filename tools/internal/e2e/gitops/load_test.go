//go:build kubernetes

package gitops

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	roundInterval = 200 * time.Millisecond
	keysPerJob    = 4
)

// load sends rounds of records, each with one record for every key of every job. A record holds the
// number of its round, and the job adds the key's count. So the committed output of each key must
// be (1, 1), (2, 2) and so on.
type load struct {
	client      *kgo.Client
	jobs        []job
	stopSending func() // returns after the last round is acknowledged

	mu       sync.Mutex
	rounds   uint64
	received map[outputKey]uint64
}

type outputKey struct{ topic, key string }

func startLoad(t *testing.T, brokers string, jobs []job) *load {
	var topics []string
	for _, j := range jobs {
		topics = append(topics, j.topic()+"-out")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(t, err)
	sending, cancel := context.WithCancel(t.Context())
	var sender, receiver sync.WaitGroup
	l := &load{client: client, jobs: jobs, received: map[outputKey]uint64{}, stopSending: func() { cancel(); sender.Wait() }}
	t.Cleanup(func() { l.stopSending(); receiver.Wait(); client.Close() })
	sender.Go(func() {
		for tick := time.Tick(roundInterval); sending.Err() == nil; <-tick {
			if err := client.ProduceSync(t.Context(), l.nextRound()...).FirstErr(); err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	receiver.Go(func() {
		for t.Context().Err() == nil {
			client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
				if err := l.receive(r); err != nil && !t.Failed() {
					t.Error(err)
				}
			})
		}
	})
	return l
}

func (l *load) nextRound() (records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rounds++
	value := make([]byte, 16)
	binary.BigEndian.PutUint64(value, l.rounds)
	for _, j := range l.jobs {
		for key := range keysPerJob {
			records = append(records, &kgo.Record{Topic: j.topic() + "-in", Key: []byte(strconv.Itoa(key)), Value: value})
		}
	}
	return records
}

func (l *load) receive(r *kgo.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := outputKey{r.Topic, string(r.Key)}
	l.received[key]++
	round, count := binary.BigEndian.Uint64(r.Value), binary.BigEndian.Uint64(r.Value[8:])
	if n := l.received[key]; round != n || count != n {
		return fmt.Errorf("record %d of %v has the round %d and the count %d", n, key, round, count)
	}
	return nil
}

// sendRound sends one more round after stopSending.
func (l *load) sendRound(t *testing.T) {
	must(t, l.client.ProduceSync(t.Context(), l.nextRound()...).FirstErr())
}

// retire stops waiting for a job's output.
func (l *load) retire(j job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = slices.DeleteFunc(slices.Clone(l.jobs), func(other job) bool { return other == j })
}

func (l *load) published(j job) (records uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range keysPerJob {
		records += l.received[outputKey{j.topic() + "-out", strconv.Itoa(key)}]
	}
	return records
}

func (l *load) sent() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rounds
}

// await waits until every job has published the output of a round.
func (l *load) await(t *testing.T, round uint64) {
	t.Helper()
	eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, j := range l.jobs {
			for key := range keysPerJob {
				if got := l.received[outputKey{j.topic() + "-out", strconv.Itoa(key)}]; got < round {
					return fmt.Errorf("%v has published %d records of key %d; want %d", j, got, key, round)
				}
			}
		}
		return nil
	})
}

// progress waits until every job has processed a round that is not yet sent.
func (l *load) progress(t *testing.T) {
	t.Helper()
	l.await(t, l.sent()+1)
}
