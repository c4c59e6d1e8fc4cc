package kafkaio

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// load polls as a task does, until the ingress is loaded or a virtual deadline has passed.
func (r *ingressRig) load(in *Ingress, want string, wantDone bool) {
	r.t.Helper()
	got, done, deadline := "", true, time.After(3*emptyFor)
	for done && !in.Load().Done {
		if f := in.Poll(1); f != nil {
			for _, record := range f.Records {
				got += string(record.Value)
			}
			continue
		}
		select {
		case <-in.Ready():
		case <-deadline:
			done = false
		}
	}
	if got != want || done != wantDone {
		r.t.Fatalf("read %q, loaded %v; want %q, %v", got, done, want, wantDone)
	}
}

func TestInitialDataEndsAtTheFirstEndOffsets(t *testing.T) {
	withBothConsumers(t, "empty", func(_ *testing.T, r *ingressRig) { r.load(r.start(functions.Ingress{}), "", true) })
	withBothConsumers(t, "latest", func(_ *testing.T, r *ingressRig) {
		r.write("week-1", "a")
		r.load(r.start(functions.Ingress{Start: functions.Start{Type: "latest"}}), "", true)
	})
	withBothConsumers(t, "growing", func(_ *testing.T, r *ingressRig) {
		r.write("week-1", "a", "b")
		in := r.start(functions.Ingress{})
		for in.Load().Remaining != 2 {
			<-in.Ready()
		}
		r.write("week-1", "c")
		r.load(in, "ab", true)
		r.expect(in, "c")
	})
}

func TestInitialDataIncludesRecordsAfterAnOpenTransaction(t *testing.T) {
	for want, end := range map[string]kgo.TransactionEndTry{"ta": kgo.TryCommit, "a": kgo.TryAbort} {
		withBothConsumers(t, want, func(t *testing.T, r *ingressRig) {
			cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(r.dial), kgo.TransactionalID("t"), kgo.TransactionTimeout(5*time.Minute))
			noError(t, err)
			defer cl.Close()
			noError(t, cl.BeginTransaction())
			noError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "week-1", Value: []byte("t")}).FirstErr())
			r.write("week-1", "a")
			in := r.start(functions.Ingress{})
			r.load(in, "", false)
			noError(t, cl.EndTransaction(t.Context(), end))
			r.load(in, want, true)
			r.load(r.start(functions.Ingress{}), want, true) // its last offset is the marker
		})
	}
}

func TestInitialDataSkipsAnEmptyTailOnlyIfItIsCompacted(t *testing.T) {
	for _, policy := range []string{"compact", "delete"} {
		withBothConsumers(t, policy, func(t *testing.T, r *ingressRig) {
			noError(t, r.DeleteTopic("week-1"))
			noError(t, r.DeleteTopic("week-2"))
			noError(t, r.CreateTopic("week-3", 1, map[string]string{"cleanup.policy": policy}))
			r.write("week-3", "a")
			r.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.KeepControl()
				r.SleepControl(func() { <-time.After(emptyFor / 10) }) // a long poll
				resp, part := req.ResponseKind().(*kmsg.FetchResponse), kmsg.NewFetchResponseTopicPartition()
				part.HighWatermark, part.LastStableOffset = 1, 1
				for _, topic := range req.(*kmsg.FetchRequest).Topics {
					resp.Topics = []kmsg.FetchResponseTopic{{TopicID: topic.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{part}}}
				}
				return resp, nil, true
			})
			r.load(r.start(functions.Ingress{}), "", policy == "compact")
		})
	}
}

func TestABacklogDoesNotWaitForAMissingTopic(t *testing.T) {
	withBothConsumers(t, "missing", func(t *testing.T, r *ingressRig) {
		r.write("week-1", "a")
		spec := functions.Ingress{ID: "in", AwaitTopics: true, Topics: []functions.IngressTopic{{Topic: "week-1"}, {Topic: "later"}}}
		spec.Cluster.Address = kafkatest.Address
		in, err := OpenIngress(IngressConfig{Ingress: spec, Tasks: 1, Dial: r.dial, Library: r.library})
		noError(t, err)
		runInBackground(t, in.Run)
		for in.Backlog().Remaining != 1 {
			<-in.Ready()
		}
		r.load(in, "a", false)
		if !in.Backlog().Done {
			t.Fatal("the backlog has not ended")
		}
		noError(t, r.CreateTopic("later", 1, nil))
		r.write("later", "b")
		r.expect(in, "b")
		r.load(in, "", true)
	})
}
