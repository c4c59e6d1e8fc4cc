package feed_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/tools/internal/bench/feed"
)

// TestATopicIsMadeOnceAndFilled holds what loads build on: a topic that is there still is told as such, and what Fill returns
// from is committed.
func TestATopicIsMadeOnceAndFilled(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	k, err := feed.Dial(cluster.ListenAddrs()[0], 0)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.Create(t.Context(), "load"); err != nil {
		t.Fatal(err)
	}
	if err := k.Create(t.Context(), "load"); !errors.Is(err, kerr.TopicAlreadyExists) {
		t.Errorf("made twice: %v", err)
	}
	const records = 9000 // more than a batch takes
	if err := k.Fill(t.Context(), "load", records, func() []byte { return []byte("key") }); err != nil {
		t.Fatal(err)
	}
	if n, err := k.Committed(t.Context(), "load"); n != records || err != nil {
		t.Errorf("%d committed, %v", n, err)
	}
	own := feed.Record("load", []byte("key"), 1)
	if err := k.Client.ProduceSync(t.Context(), own).FirstErr(); err != nil || own.Offset != records {
		t.Errorf("the library's producer puts the key at offset %d of its partition: %v", own.Offset, err)
	}
	k.Client.AddConsumeTopics("load")
	if got := k.Client.PollRecords(t.Context(), 1).Records(); len(got) != 1 || string(got[0].Key) != "key" || len(got[0].Value) != feed.ValueBytes {
		t.Errorf("read %v", got)
	}
}

func TestTheFirstErrorOfALoadIsKept(t *testing.T) {
	client, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	first, second := errors.New("first"), errors.New("second")
	s := feed.NewSent()
	for _, err := range []error{nil, first, second} {
		s.Done(nil, err)
	}
	if err := s.Wait(t.Context(), client); !errors.Is(err, first) || errors.Is(err, second) {
		t.Errorf("got %v", err)
	}
	s.Done(nil, nil)
	if err := s.Wait(t.Context(), client); err != nil {
		t.Errorf("without a further error: %v", err)
	}
}
