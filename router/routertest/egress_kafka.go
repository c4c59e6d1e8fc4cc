package routertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
)

// EgressTopic is a topic that an egress may write to.
type EgressTopic struct {
	Name        string
	Create      int
	Compression string
}

// OpenEgress is an implementation's constructor.
type OpenEgress func(topics ...EgressTopic) (router.Egress, error)

// TestEgress runs TestSink on topics, and then the tests that need Kafka's partitioner, compression,
// headers and size limits.
func TestEgress(t *testing.T, w World, open OpenEgress) {
	s := kafkaSuite{w: w, open: open}
	s.Sink = Sink{
		Create: func(t *testing.T) string { return s.topic(t, 4) },
		Open:   func(topic string) (router.Egress, error) { return open(EgressTopic{Name: topic}) },
		Read:   w.Read, Adopts: true,
	}
	TestSink(t, s.Sink)
	t.Run("RecordsLeaveWholeWithEveryCompression", s.whole)
	t.Run("KeysChooseThePartitionThatJavaChooses", s.keys)
	t.Run("LargeOutboxIsCutIntoBatches", s.large)
	t.Run("RecordThatIsTooLargeIsCheckedAndRefused", s.tooLarge)
	t.Run("UnknownTopicIsChecked", s.unknown)
	t.Run("TopicIsCreatedOnDemand", s.create)
	t.Run("SendNamesTheRefusedRecord", s.sendTooLarge)
}

type kafkaSuite struct {
	Sink
	w    World
	open OpenEgress
}

func (s kafkaSuite) topic(t *testing.T, partitions int) string {
	name := topicName(t, "out")
	s.w.Create(t, name, partitions)
	return name
}

func (s kafkaSuite) opened(t *testing.T, topics ...EgressTopic) (context.Context, router.Egress) {
	t.Helper()
	e, err := s.open(topics...)
	return running(t, e, err)
}

func (s kafkaSuite) whole(t *testing.T) {
	for _, codec := range []string{"", "none", "gzip", "snappy", "lz4", "zstd"} {
		t.Run(codec, func(t *testing.T) {
			name := s.topic(t, 1)
			ctx, e := s.opened(t, EgressTopic{Name: name, Compression: codec})
			l := s.lane(ctx, t, e, name, false, 0, nil)
			want := []Record{
				{Offset: 0, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 100), Time: hourAgo + 123, Headers: []router.Header{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")}}},
				{Offset: 1, Value: []byte("no key"), Time: hourAgo + 100},
				{Offset: 2, Key: []byte("tombstone"), Time: hourAgo + 125},
				{Offset: 3, Key: []byte{}, Value: []byte{}, Time: hourAgo + 126, Headers: []router.Header{{Key: "b", Value: []byte{}}}},
			}
			publish(ctx, t, l, 1, s.outbox(name, want...))
			got := s.w.Read(t, name)
			for n := range got {
				got[n].Offset = want[n%len(want)].Offset // where it stands is the log's affair
			}
			if g, w := fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want); g != w {
				t.Errorf("\n got %.2000s\nwant %.2000s", g, w)
			}
		})
	}
}

func (s kafkaSuite) keys(t *testing.T) {
	name := s.topic(t, 100)
	ctx, e := s.opened(t, EgressTopic{Name: name})
	l := s.lane(ctx, t, e, name, false, 0, nil)
	// murmur2 with Kafka's seed, sign bit cleared, modulo 100: hashes from Kafka's own tests.
	want := map[string]int32{
		"21": (-973932308 & 0x7fffffff) % 100, "foobar": (-790332482 & 0x7fffffff) % 100,
		"a-little-bit-long-string": (-985981536 & 0x7fffffff) % 100, "a-little-bit-longer-string": (-1486304829 & 0x7fffffff) % 100,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": (-58897971 & 0x7fffffff) % 100, "abc": 479470107 % 100,
	}
	var records []Record
	for key := range want {
		records = append(records, Record{Key: []byte(key), Value: []byte("lane"), Time: hourAgo})
	}
	publish(ctx, t, l, 1, s.outbox(name, records...))
	done := make(chan error, 1)
	e.Send(bytes.Join(s.outbox(name, records...), nil), func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	got := s.w.Read(t, name)
	if len(got) != 2*len(want) {
		t.Fatalf("got %d records, want %d", len(got), 2*len(want))
	}
	for _, r := range got {
		if r.Partition != want[string(r.Key)] {
			t.Errorf("key %s is in partition %d, want %d", r.Key, r.Partition, want[string(r.Key)])
		}
	}
}

func (s kafkaSuite) large(t *testing.T) {
	name := s.topic(t, 2)
	ctx, e := s.opened(t, EgressTopic{Name: name})
	l := s.lane(ctx, t, e, name, false, 0, nil)
	records := keyed(0, 60)
	for n := range records {
		records[n].Headers = []router.Header{{Key: "pad", Value: bytes.Repeat([]byte{byte(n)}, 100_000)}}
	}
	publish(ctx, t, l, 1, s.outbox(name, records...))
	got := s.w.Read(t, name)
	wantValues(t, got, 0, 60)
	wantOrder(t, got)
}

func (s kafkaSuite) tooLarge(t *testing.T) {
	name := s.topic(t, 1)
	ctx, e := s.opened(t, EgressTopic{Name: name})
	l := s.lane(ctx, t, e, name, false, 0, nil)
	large := Record{Key: []byte("k"), Value: bytes.Repeat([]byte("x"), 2<<20), Time: hourAgo}
	if err := e.Check(&router.EgressRecord{Topic: []byte(name), Key: large.Key, Value: large.Value}); !errors.Is(err, router.ErrTooLarge) {
		t.Errorf("check: %v, want %v", err, router.ErrTooLarge)
	}
	if err := e.Check(&router.EgressRecord{Topic: []byte(name), Key: large.Key, Value: large.Value[:1000]}); err != nil {
		t.Errorf("check of a small record: %v", err)
	}
	err := l.Publish(ctx, 1, s.outbox(name, append(keyed(0, 3), large)...))
	if !errors.Is(err, router.ErrRefused) || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "record 3") {
		t.Errorf("publish: %v, want %v that names record 3 to %s", err, router.ErrRefused, name)
	}
	if !errors.Is(err, router.ErrTooLarge) {
		t.Errorf("publish: %v, want %v", err, router.ErrTooLarge)
	}
	again, err := e.Lane(name)
	if err != nil {
		t.Fatal(err)
	}
	err = again.Recover(ctx, true, 1, l.Cookie(), []router.Pending{{Number: 1, Outbox: s.outbox(name, large)}})
	if !errors.Is(err, router.ErrRefused) || !errors.Is(err, router.ErrTooLarge) {
		t.Errorf("recover: %v, want %v and %v", err, router.ErrRefused, router.ErrTooLarge)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
	if got := s.w.Read(t, name); len(got) != 0 {
		t.Errorf("%d records of a refused outbox are visible", len(got))
	}
	publish(ctx, t, s.lane(ctx, t, e, name, true, 0, nil), 1, s.outbox(name, keyed(0, 3)...))
	wantValues(t, s.w.Read(t, name), 0, 3)
}

func (s kafkaSuite) unknown(t *testing.T) {
	name, absent := s.topic(t, 1), topicName(t, "absent")
	ctx, e := s.opened(t, EgressTopic{Name: name}, EgressTopic{Name: absent})
	s.lane(ctx, t, e, name, false, 0, nil) // Kafka has answered
	for _, topic := range []string{absent, topicName(t, "undeclared")} {
		if err := e.Check(&router.EgressRecord{Topic: []byte(topic)}); !errors.Is(err, router.ErrUnknownTopic) {
			t.Errorf("check of a record to topic %s: %v, want %v", topic, err, router.ErrUnknownTopic)
		}
	}
	if err := e.Check(&router.EgressRecord{Topic: []byte(name)}); err != nil {
		t.Errorf("check of a topic that exists: %v", err)
	}
}

func (s kafkaSuite) create(t *testing.T) {
	name := topicName(t, "out")
	ctx, e := s.opened(t, EgressTopic{Name: name, Create: 3})
	l := s.lane(ctx, t, e, name, false, 0, nil)
	publish(ctx, t, l, 1, s.outbox(name, keyed(0, 30)...))
	got := s.w.Read(t, name)
	wantValues(t, got, 0, 30)
	used := map[int32]bool{}
	for _, r := range got {
		used[r.Partition] = true
	}
	if len(used) != 3 {
		t.Errorf("records are in partitions %v, want 3", used)
	}
}

func (s kafkaSuite) sendTooLarge(t *testing.T) {
	name := s.topic(t, 4)
	_, e := s.opened(t, EgressTopic{Name: name, Compression: "lz4"})
	s.sendInOrder(t, e, name)
	done := make(chan error, 1)
	random := make([]byte, 3<<20) // does not shrink below the limit, whatever the compression
	state := uint64(1)
	for n := range random {
		state = state*6364136223846793005 + 1442695040888963407
		random[n] = byte(state >> 56)
	}
	e.Send(bytes.Join(s.outbox(name, Record{Key: []byte("k"), Value: []byte("1000")}, Record{Key: []byte("k"), Value: random}), nil), func(err error) { done <- err })
	if err := <-done; !errors.Is(err, router.ErrRefused) || !strings.Contains(err.Error(), "record 1") {
		t.Errorf("send of a record that is too large: %v, want %v that names record 1", err, router.ErrRefused)
	}
}
