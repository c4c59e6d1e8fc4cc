package sim_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fence makes kfake refuse producers that Apache Kafka refuses. By itself it takes an EndTxn of the last epoch for one that is
// repeated, also when somebody else has initialised the producer since, and answers with the identity of that one; and it
// initialises a producer for whoever once had it. Both let a process that was replaced publish once more.
type fence struct {
	cluster *kfake.Cluster
	client  *kgo.Client
	turn    chan struct{} // full while a request is decided; virtual time would stand still for a mutex
	holders map[string]holder
}

// holder is who may go on under a transactional id.
type holder struct {
	epoch int16
	past  int16 // the epoch that it had before: a request under it is repeated; nobody's is -1
}

// fencedTag marks requests that have passed. No broker knows it, and none minds.
const fencedTag = 1 << 20

func (f *fence) begin() {
	f.turn, f.holders = make(chan struct{}, 1), map[string]holder{}
	f.cluster.ControlKey(kmsg.InitProducerID.Int16(), f.control)
	f.cluster.ControlKey(kmsg.EndTxn.Int16(), f.control)
}

// control answers the requests that give a producer another epoch, one after the other.
func (f *fence) control(r kmsg.Request) (kmsg.Response, error, bool) {
	f.cluster.KeepControl()
	var id *string
	var epoch int16
	var tags *kmsg.Tags
	switch r := r.(type) {
	case *kmsg.InitProducerIDRequest:
		id, epoch, tags = r.TransactionalID, r.ProducerEpoch, &r.UnknownTags
	case *kmsg.EndTxnRequest:
		id, epoch, tags = &r.TransactionalID, r.ProducerEpoch, &r.UnknownTags
	}
	if id == nil || tags.Len() > 0 {
		return nil, nil, false
	}
	answers := make(chan kmsg.Response, 1)
	f.cluster.SleepControl(func() {
		f.turn <- struct{}{}
		defer func() { <-f.turn }()
		version := r.GetVersion()
		tags.Set(fencedTag, nil)
		if answer := f.decide(r, *id, epoch); answer != nil {
			answer.SetVersion(version)
			answers <- answer
		}
	})
	select {
	case answer := <-answers:
		return answer, nil, true
	default:
		return nil, errors.New("the cluster closes"), true
	}
}

// decide has kfake answer, unless Apache Kafka would refuse. It returns nil when the cluster closes.
func (f *fence) decide(r kmsg.Request, id string, epoch int16) kmsg.Response {
	h, known := f.holders[id]
	fenced := known && epoch >= 0 && epoch != h.epoch && epoch != h.past
	var answer kmsg.Response
	if !fenced {
		var err error
		if answer, err = f.client.SeedBrokers()[0].Request(context.Background(), r); err != nil { // once: errors are for who has asked
			return nil
		}
	} else {
		answer = r.ResponseKind()
	}
	var code *int16
	var now int16
	switch a := answer.(type) {
	case *kmsg.InitProducerIDResponse:
		code, now = &a.ErrorCode, a.ProducerEpoch
	case *kmsg.EndTxnResponse:
		code, now = &a.ErrorCode, a.ProducerEpoch
	}
	switch {
	case fenced:
		*code = kerr.ProducerFenced.Code
	case *code == 0 && now >= 0:
		f.holders[id] = holder{epoch: now, past: epoch}
	}
	return answer
}

func TestAProducerThatWasReplacedStaysFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKafka(t, 1)
		defer k.close()
		c := k.client()
		defer c.Close()
		id := "lane"
		initialise := func(as int64, epoch int16) (int64, int16, error) {
			r := kmsg.NewPtrInitProducerIDRequest()
			r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &id, 60_000, as, epoch
			resp, err := r.RequestWith(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			return resp.ProducerID, resp.ProducerEpoch, kerr.ErrorForCode(resp.ErrorCode)
		}
		abort := func(as int64, epoch int16) (int16, error) {
			r := kmsg.NewPtrEndTxnRequest()
			r.TransactionalID, r.ProducerID, r.ProducerEpoch = id, as, epoch
			resp, err := r.RequestWith(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			return resp.ProducerEpoch, kerr.ErrorForCode(resp.ErrorCode)
		}
		producer, before, _ := initialise(-1, -1)
		_, epoch, err := initialise(-1, -1)
		if err != nil || epoch <= before {
			t.Fatalf("initialised by somebody else: epoch %d after %d, %v", epoch, before, err)
		}
		if _, err := abort(producer, before); !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("abort by who had it before: %v", err)
		}
		if _, _, err := initialise(producer, before); !errors.Is(err, kerr.ProducerFenced) {
			t.Errorf("initialised by who had it before: %v", err)
		}
		next, err := abort(producer, epoch)
		if err != nil {
			t.Errorf("abort by who has it: %v", err)
		}
		if again, err := abort(producer, epoch); err != nil || again != next {
			t.Errorf("the same abort again: epoch %d after %d, %v", again, next, err)
		}
	})
}
