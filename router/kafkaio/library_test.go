package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/routertest"
)

// The name of this test makes its subtests set Library.
func TestTheSameHoldsByTheClientLibrary(t *testing.T) {
	var all sync.WaitGroup // they mostly wait, so run more than there are cores
	defer all.Wait()
	for name, test := range map[string]func(*testing.T){
		"Contracts":        TestContractsHoldOnKfake,
		"ReadingHeals":     TestReadingSurvivesWhatHeals,
		"ReadingFollows":   TestReadingFollowsLeadersThatMove,
		"ReadingEnds":      TestReadingEndsWithWhatDoesNotHeal,
		"OtherLog":         TestLogThatIsOtherThanWhatWasReadIsNamed,
		"NoTopicIDs":       TestBrokersWithoutTopicIDsAreRead,
		"Bounded":          TestBoundedIngressIsDoneAtTheEndItStartedWith,
		"BoundedByTime":    TestBoundedIngressEndsAtATime,
		"BoundedWaits":     TestBoundedIngressWaitsForItsTopicsAndForOpenTransactions,
		"BoundedCompacted": TestBoundedIngressTellsRecordsThatAreSlowFromThoseThatAreGone,
		"LaneHeals":        TestLanePublishesOnceWhateverHealsInBetween,
		"LaneFollows":      TestLanesLearnOfLeadersThatMove,
		"LaneRefused":      TestRefusalForGoodIsNamedAndTakenBack,
		"MarkerRefused":    TestARefusedMarkerIsNoRecordToBeDiverted,
		"GivingUp":         TestALaneGivesUpATransactionWithoutBeingFenced,
		"TornOutbox":       TestEmbeddedRecoverySendsTheRestOfATornOutbox,
		"SendsHeal":        TestSendsArriveOnceInOrderWhateverHealsInBetween,
		"SendsFollow":      TestSendsFollowLeadersThatMove,
		"TopicTakesLess":   TestBatchesAreSplitWhenATopicTakesLess,
		"SendRefused":      TestSendNamesTheRecordThatIsRefused,
		"Close":            TestCloseEndsEverySendOnce,
	} {
		all.Go(func() { t.Run(name, test) })
	}
}

// A job that copies a topic crashes in each phase of an epoch, and then switches implementation.
func TestAJobSwitchesImplementationsAcrossCrashes(t *testing.T) {
	for version, opts := range map[string][]kfake.Opt{"TransactionVersion1": {older()}, "TransactionVersion2": nil} {
		t.Run(version, func(t *testing.T) {
			_, k := fake(t, opts...)
			switchAcrossCrashes(t, k)
		})
	}
}

// copying is the manifest of a job that copies a topic of one partition.
type copying struct {
	number    uint64
	positions []router.Position
	cookie    []byte
	pending   []router.Pending
}

const recordsOfAnEpoch = 5

func switchAcrossCrashes(t *testing.T, world *kafka) {
	phases := []string{"undecided", "committed", "published"}
	lives := 4 * len(phases) // every phase with both implementations, after an odd and an even number of epochs
	world.Create(t, "original", 1)
	world.Create(t, "copy", 3)
	for n := range lives { // positions fall inside batches and after control records
		world.Transact(t, "original", true, values(n*13, n*13+13, 1)...)
		world.Transact(t, "original", false, values(0, 2, 1)...)
	}
	var m copying
	for life := range lives + 1 {
		k := *world
		k.library = life%2 == 1
		l, in, done := m.resume(t, &k)
		if life == lives {
			break
		}
		for range life / (2 * len(phases)) {
			m.epoch(t, l, in, done, "published")
		}
		m.epoch(t, l, in, done, "published")
		m.epoch(t, l, in, done, phases[life%len(phases)])
	}
	var got []int
	for _, r := range world.Read(t, "copy") {
		n, _ := strconv.Atoi(string(r.Value)) // a non-number fails the check below
		got = append(got, n)
	}
	slices.Sort(got)
	for n := range max(len(got), int(m.number)*recordsOfAnEpoch) {
		if n >= len(got) || got[n] != n || n >= int(m.number)*recordsOfAnEpoch {
			t.Fatalf("%d epochs have copied %v", m.number, got)
		}
	}
}

func (m *copying) resume(t *testing.T, k *kafka) (router.Lane, *kafkaio.Ingress, chan error) {
	l, err := sending(t, k, kafkaio.EgressTopic{Name: "copy"}).Lane("copy")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() }) // it never fails
	within(t, "recover", func(ctx context.Context) error { return l.Recover(ctx, m.number > 0, m.number, m.cookie, m.pending) })
	in := open(t, k, "original", m.positions...)
	_, done := run(t, in)
	return l, in, done
}

// epoch copies some records, up to a phase.
func (m *copying) epoch(t *testing.T, l router.Lane, in *kafkaio.Ingress, done chan error, phase string) {
	var box []byte
	var at router.Position
	for left := recordsOfAnEpoch; left > 0; {
		f := in.Poll(left)
		if f == nil {
			select {
			case <-in.Ready():
			case err := <-done:
				t.Fatalf("ingress ended: %v", err)
			}
			continue
		}
		for _, r := range f.Records {
			box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte("copy"), Key: r.Value, Value: r.Value, Time: r.Time})
		}
		left, at = left-len(f.Records), f.Next
	}
	next := router.Pending{Number: m.number + 1, Outbox: [][]byte{box}}
	if l.Prepare(t.Context(), next.Number, next.Outbox); phase == "undecided" {
		return
	}
	if *m = (copying{next.Number, []router.Position{at}, l.Cookie(), []router.Pending{next}}); phase == "committed" {
		return
	}
	within(t, "publish", func(ctx context.Context) error { return l.Publish(ctx, next.Number, next.Outbox) })
}

// recovered is a lane to the topic out, which is closed with the test.
func recovered(t *testing.T, k *kafka, last uint64) router.Lane {
	t.Helper()
	e, l := laneTo(t, k, "out")
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), e.Close()); err != nil {
			t.Error(err)
		}
	})
	within(t, "recover", func(ctx context.Context) error { return l.Recover(ctx, false, last, nil, nil) })
	return l
}

// fencing makes kfake reject InitProducerId with a superseded epoch, as Kafka does.
func fencing(c *kfake.Cluster) {
	given, least := map[string]int16{}, map[string]int16{} // epochs, not counting bumps by commits
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		ask, ok := req.(*kmsg.InitProducerIDRequest)
		if !ok || ask.TransactionalID == nil {
			return nil, nil, false
		}
		id := *ask.TransactionalID
		if ask.ProducerID < 0 {
			least[id] = given[id]
		} else if ask.ProducerEpoch < least[id] {
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = kerr.ProducerFenced.Code
			return resp, nil, true
		}
		given[id]++
		return nil, nil, false
	})
}

// A lane stalls in recovery just before franz-go takes the first hand. A successor overtakes it,
// and continues with the other hand.
func TestALaneThatIsOvertakenPublishesNothingByTheClientLibrary(t *testing.T) {
	c, k := fake(t)
	fencing(c)
	k.Create(t, "out", 1)
	own := *k
	own.library = false
	var inits atomic.Int32
	reached, overtaken := make(chan struct{}), make(chan struct{})
	c.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.(*kmsg.InitProducerIDRequest).ProducerID < 0 && inits.Add(1) == 3 {
			close(reached)
			c.SleepControl(func() { <-overtaken })
		}
		return nil, nil, false
	})
	e, slow := laneTo(t, k, "out")
	defer e.Close()
	defer slow.Close()
	ended := make(chan error, 1)
	go func() {
		ended <- slow.Recover(t.Context(), false, 1, nil, []router.Pending{{Number: 1, Outbox: faultBox("out", 0)}})
	}()
	<-reached
	fast := recovered(t, &own, 1) // writes marker 0 with the first hand
	close(overtaken)
	if err := <-ended; !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the lane that was overtaken: %v, want %v", err, kerr.ProducerFenced)
	}
	within(t, "publish", func(ctx context.Context) error { return fast.Publish(ctx, 1, faultBox("out", 0)) })
	if got := k.Read(t, "out"); len(got) != 10 {
		t.Errorf("%d records are there, want 10", len(got))
	}
}

// franz-go refuses a record from metadata alone, so no broker tells the lane that it is fenced.
func TestARefusalGivesNoLaneBackByTheClientLibrary(t *testing.T) {
	c, k := fake(t)
	fencing(c)
	k.Create(t, "out", 1)
	old, successor := recovered(t, k, 0), recovered(t, k, 0)
	hidden := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "out", Err: kerr.TopicAuthorizationFailed, Count: -1})
	if err := old.Publish(t.Context(), 1, faultBox("out", 0)); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the lane that was taken over: %v, want %v", err, kerr.ProducerFenced)
	}
	hidden.Remove()
	within(t, "publish", func(ctx context.Context) error { return successor.Publish(ctx, 1, faultBox("out", 0)) })
}

// More topics reject the timestamp than an outbox has tries.
func TestOnlyTopicsThatRefuseATimeGetAnotherByTheClientLibrary(t *testing.T) {
	c, k := fake(t, older()) // requests name their topics
	then := time.Now().Add(-time.Hour).UnixMilli()
	var box []byte
	for n := range 10 {
		name := fmt.Sprint("t", n)
		k.Create(t, name, 1)
		box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte(name), Time: then})
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: name, Err: kerr.InvalidTimestamp, Count: -1, When: func(req kmsg.Request) bool {
			return n > 0 && batchTo(req, name).FirstTimestamp == then
		}})
	}
	l := recovered(t, k, 0)
	within(t, "publish", func(ctx context.Context) error { return l.Publish(ctx, 1, [][]byte{box}) })
	for topic, kept := range map[string]bool{"t0": true, "t9": false} {
		if got := k.Read(t, topic); len(got) != 1 || (got[0].Time == then) != kept {
			t.Errorf("%s has %+v of a record of time %d", topic, got, then)
		}
	}
}

// batchTo is the first batch for a topic in a produce request, or an empty one.
func batchTo(req kmsg.Request, topic string) (b kmsg.RecordBatch) {
	for _, t := range req.(*kmsg.ProduceRequest).Topics {
		if t.Topic == topic {
			_ = b.ReadFrom(t.Partitions[0].Records) // the broker refuses one that is damaged
		}
	}
	return b
}

func TestAnAdoptedLaneHasTheCodecOfItsEgressByTheClientLibrary(t *testing.T) {
	for _, embedded := range []bool{false, true} {
		c, k := fake(t, older()) // requests name their topics
		k.Create(t, "out", 1)
		open := func(codec string) router.Egress {
			e, err := k.egress(embedded)(routertest.EgressTopic{Name: "out", Compression: codec})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { e.Close() }) // it never fails
			return e
		}
		l, err := open("none").Lane("lane")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		within(t, "recover", func(ctx context.Context) error { return l.Recover(ctx, false, 0, nil, nil) })
		if !open("gzip").Adopt(l) {
			t.Fatal("the lane is not adopted")
		}
		gzipped := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Observe: true, Count: -1, When: func(req kmsg.Request) bool {
			return batchTo(req, "out").Attributes&7 == 1
		}})
		box := router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("out"), Value: make([]byte, 1000)})
		within(t, "publish", func(ctx context.Context) error {
			return errors.Join(l.Publish(ctx, 1, nil), l.Publish(ctx, 2, [][]byte{box}))
		})
		if gzipped.Hits() == 0 {
			t.Errorf("embedded %v: nothing is compressed", embedded)
		}
	}
}

// franz-go bumps the epoch if log truncation has removed the producer's state, and does not report
// that this aborts the transaction's earlier records.
func TestATransactionIsNotCommittedByHalfByTheClientLibrary(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "out", 1)
	l := recovered(t, k, 0)
	within(t, "publish", func(ctx context.Context) error { return l.Publish(ctx, 1, faultBox("out", 0)) })
	var box []byte
	for n := range 2 { // a batch each
		box = router.AppendEgress(box, &router.EgressRecord{Topic: []byte("out"), Value: fmt.Appendf(nil, "%0600000d", n)})
	}
	large := 0
	c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		for _, topic := range req.(*kmsg.ProduceRequest).Topics {
			if len(topic.Partitions[0].Records) > 600000 {
				large++
			}
		}
		if large < 2 {
			return nil, nil, false
		}
		resp := refusal(req, kerr.UnknownProducerID).(*kmsg.ProduceResponse)
		for _, topic := range resp.Topics {
			topic.Partitions[0].LogStartOffset = 1000
		}
		return resp, nil, true
	})
	within(t, "publish", func(ctx context.Context) error { return l.Publish(ctx, 2, [][]byte{box}) })
	if got := k.Read(t, "out"); len(got) != 12 {
		t.Errorf("%d records are there, want 12", len(got))
	}
}

// With transaction version 1, a late duplicate EndTxn would commit the producer's next transaction.
func TestALateCopyOfACommitIsFencedByTheClientLibrary(t *testing.T) {
	c, k := fake(t, older())
	k.Create(t, "out", 1)
	l := recovered(t, k, 0)
	var late kmsg.EndTxnRequest
	c.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		late = *req.(*kmsg.EndTxnRequest)
		return nil, errors.New("no answer"), true
	})
	within(t, "publish", func(ctx context.Context) error {
		if err := errors.Join(l.Publish(ctx, 1, faultBox("out", 0)), l.Publish(ctx, 2, faultBox("out", 1))); err != nil {
			return err
		}
		resp, err := late.RequestWith(ctx, k.cl)
		if err == nil && resp.ErrorCode == 0 {
			t.Error("the copy is taken for the commit of a later transaction")
		}
		return err
	})
}

// franz-go is assigned a partition that its broker does not list yet, and would reset to the start.
func TestNoPositionIsMovedIntoTheLogByTheClientLibrary(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "in", 1)
	k.Write(t, "in", values(0, 20, 1)...)
	k.Truncate(t, "in", 0, 12)
	at := position(t, k, "in", 5)
	at.LeaderEpoch = -1
	asked := 0
	c.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if len(req.(*kmsg.MetadataRequest).Topics) == 0 {
			return nil, nil, false
		}
		if asked++; asked == 1 { // discovery
			return nil, nil, false
		}
		resp, topic := req.ResponseKind().(*kmsg.MetadataResponse), kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.ErrorCode = kmsg.StringPtr("in"), kerr.LeaderNotAvailable.Code
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	in := open(t, k, "in", at)
	_, done := run(t, in)
	for {
		select {
		case err := <-done:
			if !errors.Is(err, router.ErrTruncated) || !strings.Contains(err.Error(), "offset 5") {
				t.Errorf("ended with %v, want %v at offset 5", err, router.ErrTruncated)
			}
			return
		case <-in.Ready():
			if f := in.Poll(1); f != nil {
				t.Fatalf("reads on at offset %d", f.Records[0].Offset)
			}
		}
	}
}

// The records fit in one response, but their decompressed size exceeds the limit of a fetch.
func TestAFullFetchLosesNoRecordByTheClientLibrary(t *testing.T) {
	const count, size = 200, 512 << 10
	_, k := fake(t)
	k.Create(t, "in", 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(k.address), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for range count {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	in := open(t, k, "in", position(t, k, "in", 0))
	_, done := run(t, in)
	for next := int64(0); next < count; {
		if f := in.Poll(1); f != nil {
			if got := f.Records[0].Offset; got != next {
				t.Fatalf("offset %d, want %d", got, next)
			}
			next++
			continue
		}
		select {
		case <-in.Ready():
		case err := <-done:
			t.Fatalf("ended at offset %d: %v", next, err)
		}
	}
}
