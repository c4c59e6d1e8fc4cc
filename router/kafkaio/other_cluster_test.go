package kafkaio

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// failover is an address that leads to one cluster, and after flip to its mirror.
type failover struct {
	old, mirror *ingressRig
	flipped     atomic.Bool
}

func newFailover(t *testing.T) *failover {
	rig := func(id string) *ingressRig {
		cluster, dial := kafkatest.Virtual(t, kfake.ClusterID(id), kfake.SeedTopics(1, "week-1"))
		return &ingressRig{Cluster: cluster, t: t, dial: dial}
	}
	return &failover{old: rig("old"), mirror: rig("mirror")}
}

func (f *failover) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if f.flipped.Load() {
		return f.mirror.dial(ctx, network, address)
	}
	return f.old.dial(ctx, network, address)
}

func (f *failover) flip() {
	f.flipped.Store(true)
	f.old.Close()
}

func TestAnIngressCommitsNoOffsetToAMirror(t *testing.T) {
	for name, test := range map[string]struct {
		topic   functions.IngressTopic
		cluster string // of the position
		running bool   // the address changes after the start
		want    error
	}{
		"named":           {functions.IngressTopic{Topic: "week-1"}, "old", false, router.ErrOtherCluster},
		"pattern":         {functions.IngressTopic{Pattern: "week-.*"}, "old", false, router.ErrOtherCluster},
		"earlier release": {functions.IngressTopic{Topic: "week-1"}, "", false, router.ErrTopicGone},
		"running":         {functions.IngressTopic{Pattern: "week-.*"}, "", true, router.ErrOtherCluster},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFailover(t)
				at := f.old.checkpoint()
				at.Cluster = test.cluster
				f.mirror.write("week-1", "a", "b", "c")
				spec := functions.Ingress{ID: "in", Group: "shop", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{test.topic}}
				in, err := OpenIngress(IngressConfig{Ingress: spec, Tasks: 1, Dial: f.dial, Positions: []router.Position{at}, Started: true})
				noError(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				failed := make(chan error, 1)
				run := func() { failed <- in.Run(ctx) }
				if test.running {
					go run()
					if at = settledPosition(in); at.Cluster != "old" {
						t.Errorf("the verified position has cluster %q", at.Cluster)
					}
				}
				f.flip()
				in.Committed([]router.Position{at})
				if !test.running {
					run()
				}
				if err := <-failed; !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
				if offsets, _ := kadm.NewClient(f.mirror.client()).FetchOffsets(t.Context(), "shop"); len(offsets) > 0 {
					t.Errorf("the mirror's group has %v", offsets)
				}
			})
		})
	}
}

func TestARunningLaneDoesNotPublishOnAMirror(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFailover(t)
		e, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []EgressTopic{{Name: "week-1"}}, Dial: f.dial})
		noError(t, err)
		defer e.Close()
		lane, err := e.Lane("lane")
		noError(t, err)
		defer lane.Close()
		noError(t, lane.Recover(t.Context(), false, 0, nil, nil))
		noError(t, f.mirror.CreateTopic(markerTopic, markerPartitions, nil))
		f.flip()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		outbox := router.AppendEgress(nil, &router.EgressRecord{Topic: []byte("week-1"), Value: []byte("a")})
		if err := lane.Publish(ctx, 1, [][]byte{outbox}); !errors.Is(err, router.ErrOtherCluster) {
			t.Errorf("got %v, want %v", err, router.ErrOtherCluster)
		}
	})
}

func TestALaneWithoutAClusterIDRefusesAMirroredMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFailover(t)
		open := func(r *ingressRig) router.Lane {
			e, err := OpenEgress(EgressConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: r.dial})
			noError(t, err)
			lane, err := e.Lane("lane")
			noError(t, err)
			t.Cleanup(func() { noError(t, errors.Join(lane.Close(), e.Close())) })
			return lane
		}
		original := open(f.old)
		noError(t, original.Recover(t.Context(), false, 0, nil, nil))
		noError(t, open(f.mirror).Recover(t.Context(), false, 0, nil, nil)) // writes the same marker
		if err := open(f.mirror).Recover(t.Context(), true, 1, original.Cookie(), nil); !errors.Is(err, router.ErrMarker) {
			t.Errorf("got %v, want %v", err, router.ErrMarker)
		}
		noError(t, open(f.old).Recover(t.Context(), true, 1, original.Cookie(), nil))
	})
}
