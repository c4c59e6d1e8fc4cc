package kafkaio

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// ingressRig is a broker on a virtual clock, with the topics week-1 and week-2.
type ingressRig struct {
	*kfake.Cluster
	t       *testing.T
	dial    kconn.Dial
	library bool
}

func withBothConsumers(t *testing.T, name string, test func(*testing.T, *ingressRig)) {
	for _, library := range []bool{false, true} {
		t.Run(fmt.Sprint(name, "/library=", library), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFreezer(t)
				noError(t, errors.Join(f.CreateTopic("week-1", 1, nil), f.CreateTopic("week-2", 1, nil)))
				test(t, &ingressRig{f.Cluster, t, f.dial, library})
			})
		})
	}
}

func (r *ingressRig) client() *kgo.Client {
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafkatest.Address), kgo.Dialer(r.dial))
	noError(r.t, err)
	r.t.Cleanup(cl.Close)
	return cl
}

func (r *ingressRig) write(topic string, values ...string) {
	cl := r.client()
	for _, v := range values {
		noError(r.t, cl.ProduceSync(r.t.Context(), &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

func (r *ingressRig) start(spec functions.Ingress, from ...router.Position) *Ingress {
	spec.ID, spec.Cluster.Address, spec.Topics = "in", kafkatest.Address, []functions.IngressTopic{{Pattern: "week-.*"}}
	in, err := OpenIngress(IngressConfig{Ingress: spec, Tasks: 1, Dial: r.dial, Library: r.library, Positions: from, Started: len(from) > 0})
	noError(r.t, err)
	runInBackground(r.t, in.Run)
	return in
}

func (r *ingressRig) expect(in *Ingress, want ...string) {
	r.t.Helper()
	if got := pollValues(r.t, in, len(want)); !slices.Equal(got, want) {
		r.t.Fatalf("read %v, want %v", got, want)
	}
}

func TestGroupOffsetOutsideTheLogIsReset(t *testing.T) {
	for _, c := range []struct {
		reset           string
		committed, want int64
	}{{"earliest", 1, 3}, {"latest", 1, 6}, {"earliest", 9, 3}, {"latest", 3, 3}, {"earliest", 6, 6}} {
		withBothConsumers(t, fmt.Sprint(c), func(t *testing.T, r *ingressRig) {
			values := strings.Split("0123456", "")
			r.write("week-1", values[:6]...)
			offsets := kadm.Offsets{}
			offsets.AddOffset("week-1", 0, c.committed, -1)
			noError(t, errors.Join(kadm.NewClient(r.client()).CommitAllOffsets(t.Context(), "old", offsets), r.DeleteRecords("week-1", 0, 3)))
			in := r.start(functions.Ingress{Group: "old", Start: functions.Start{Type: "group-offsets", Reset: c.reset}})
			<-in.Ready()
			r.write("week-1", values[6])
			r.expect(in, values[c.want:]...)
		})
	}
}

func TestPatternSurvivesADeletedTopic(t *testing.T) {
	for _, gap := range []time.Duration{0, time.Minute, forgetAfter + time.Minute} {
		withBothConsumers(t, gap.String(), func(t *testing.T, r *ingressRig) {
			in := r.start(functions.Ingress{})
			r.write("week-1", "a", "b")
			r.expect(in, "a", "b")
			noError(t, r.DeleteTopic("week-1"))
			time.Sleep(gap)
			r.write("week-2", "c")
			r.expect(in, "c")
			if positions, _ := in.Positions(); (len(positions) == 1) != (gap > forgetAfter) {
				t.Errorf("positions after %v: %v", gap, positions)
			}
			noError(t, r.CreateTopic("week-1", 1, nil))
			r.write("week-1", "d", "e", "f")
			r.expect(in, "d", "e", "f")
			if got := in.DeletedTopics(); gap < forgetAfter && !slices.Equal(got, []string{"week-1"}) {
				t.Errorf("deleted topics: %v", got)
			}
		})
	}
}

func TestPatternRestoresOffsetsOfDeletedTopics(t *testing.T) {
	withBothConsumers(t, "restore", func(t *testing.T, r *ingressRig) {
		old := func(topic string) router.Position {
			return router.Position{Partition: router.Partition{Ingress: "in", Topic: topic}, TopicID: [16]byte{1}, Offset: 1, LeaderEpoch: -1}
		}
		r.write("week-1", "a", "b")
		r.expect(r.start(functions.Ingress{}, old("week-0"), old("week-1")), "a", "b")
	})
}

func TestPatternDoesNotReplayATopicThatWasOnlyHidden(t *testing.T) {
	withBothConsumers(t, "hidden", func(t *testing.T, r *ingressRig) {
		in := r.start(functions.Ingress{})
		r.write("week-1", "a")
		r.expect(in, "a")
		var visible atomic.Bool
		r.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if m := req.(*kmsg.MetadataRequest); m.Topics == nil && !visible.Load() {
				m.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("week-2")}}
			}
			return nil, nil, false
		})
		time.Sleep(forgetAfter + time.Minute)
		visible.Store(true)
		r.write("week-1", "b")
		r.expect(in, "b")
	})
}

func TestBoundedIngressDoesNotSkipRecordsAfterEmptyFetches(t *testing.T) {
	for policy, lasts := range map[string]time.Duration{"delete": 3 * emptyFor, "compact": emptyFor / 2} {
		withBothConsumers(t, policy, func(t *testing.T, r *ingressRig) {
			noError(t, r.CreateTopic("week-3", 1, map[string]string{"cleanup.policy": policy}))
			r.write("week-3", "a")
			until := time.Now().Add(lasts)
			r.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if time.Now().After(until) {
					return nil, nil, false
				}
				r.KeepControl()
				resp, part := req.ResponseKind().(*kmsg.FetchResponse), kmsg.NewFetchResponseTopicPartition()
				part.HighWatermark, part.LastStableOffset = 1, 1
				resp.Topics = []kmsg.FetchResponseTopic{{TopicID: req.(*kmsg.FetchRequest).Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{part}}}
				return resp, nil, true
			})
			r.expect(r.start(functions.Ingress{Bounded: &functions.Bound{Type: "latest"}}), "a")
		})
	}
}

func TestIngressReportsWhyItIsDelayed(t *testing.T) {
	withBothConsumers(t, "no leader", func(t *testing.T, r *ingressRig) {
		in := r.start(functions.Ingress{})
		r.write("week-1", "a")
		r.expect(in, "a")
		faults := []kfake.Fault{{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "week-1", Partitions: []int32{0}, Err: kerr.LeaderNotAvailable, Count: -1}}
		if !r.library { // the library retries fetches without reporting them
			faults = append(faults, kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "week-1", Err: kerr.KafkaStorageError, Count: -1})
		}
		for _, fault := range faults {
			active := r.Fault(fault)
			time.Sleep(time.Minute)
			if got := in.Delay(); !strings.Contains(got, "week-1[0]: "+fault.Err.Message) {
				t.Errorf("delay during %s: %q", fault.Err.Message, got)
			}
			active.Remove()
			time.Sleep(time.Minute)
			if got := in.Delay(); got != "" {
				t.Errorf("delay after recovery: %q", got)
			}
		}
	})
}
