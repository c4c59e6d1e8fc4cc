package kafkaio

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// recreate replaces week-1 with a topic that has one record for each letter.
func (r *ingressRig) recreate(letters string) []string {
	noError(r.t, errors.Join(r.DeleteTopic("week-1"), r.CreateTopic("week-1", 1, nil)))
	values := strings.Split(letters, "")
	r.write("week-1", values...)
	return values
}

// checkpoint writes two records to week-1, and returns the position after them.
func (r *ingressRig) checkpoint() router.Position {
	r.write("week-1", "a", "b")
	at := router.Position{Partition: router.Partition{Ingress: "in", Topic: "week-1"}, Offset: 2, LeaderEpoch: -1}
	at.TopicID = r.TopicInfo("week-1").TopicID
	return at
}

// settledPosition waits until a job could sleep, and returns the position of week-1 that it would keep.
func settledPosition(in *Ingress) (at router.Position) {
	positions, settled := in.Positions()
	for ; !settled; positions, settled = in.Positions() {
		<-in.Ready()
	}
	for _, p := range positions {
		if p.Topic == "week-1" {
			at = p
		}
	}
	return at
}

// A job may sleep as soon as its ingresses have settled. With the old position, it would wake again
// at once, and never read the new topic.
func TestRestoredPatternSettlesOnTheRecreatedTopic(t *testing.T) {
	for _, letters := range []string{"", "c", "cd", "cde"} {
		withBothConsumers(t, fmt.Sprint(len(letters)), func(t *testing.T, r *ingressRig) {
			old := r.checkpoint()
			values := r.recreate(letters)
			in := r.start(functions.Ingress{Start: functions.Start{Type: "latest"}}, old)
			if at := settledPosition(in); at.TopicID != r.TopicInfo("week-1").TopicID || at.Offset != 0 {
				t.Fatalf("settled at %+v, want the start of the new topic", at)
			}
			r.write("week-1", "z")
			r.expect(in, append(values, "z")...)
		})
	}
}

func TestRestoredPatternSettlesWithoutWaitingForADeletedTopic(t *testing.T) {
	withBothConsumers(t, "deleted", func(t *testing.T, r *ingressRig) {
		old := r.checkpoint()
		noError(t, r.DeleteTopic("week-1"))
		began := time.Now() // virtual
		if at := settledPosition(r.start(functions.Ingress{}, old)); at != old || time.Since(began) >= goneInterval {
			t.Errorf("settled at %+v after %v", at, time.Since(began))
		}
	})
}

func TestRestoredIngressFailsBeforeItSettlesOnALostTopic(t *testing.T) {
	for _, letters := range []string{"deleted", "c", "cd", "cde"} {
		withBothConsumers(t, letters, func(t *testing.T, r *ingressRig) {
			old := r.checkpoint()
			if letters == "deleted" {
				noError(t, r.DeleteTopic("week-1"))
			} else {
				r.recreate(letters)
			}
			spec := functions.Ingress{ID: "in", Cluster: functions.Cluster{Address: kafkatest.Address}, Topics: []functions.IngressTopic{{Topic: "week-1"}}}
			in, err := OpenIngress(IngressConfig{Ingress: spec, Tasks: 1, Dial: r.dial, Library: r.library, Positions: []router.Position{old}, Started: true})
			noError(t, err)
			err = in.Run(t.Context())
			if _, settled := in.Positions(); settled || !errors.Is(err, router.ErrTopicGone) {
				t.Errorf("settled is %v and the error %v, want false and %v", settled, err, router.ErrTopicGone)
			}
		})
	}
}

func TestIdlePatternReadsARecreatedTopic(t *testing.T) {
	for _, letters := range []string{"c", "cd", "cde"} {
		t.Run(letters, func(t *testing.T) {
			withIdleRig(t, func(t *testing.T, r *idleRig) {
				in, _ := r.run(t.Context(), functions.IngressTopic{Pattern: "week-.*"})
				r.write("week-1", "a", "b")
				r.expect(in, "a", "b")
				r.awaitIdle()
				values := r.recreate(letters)
				for range 2 * router.DiscoveryInterval / lookInterval {
					time.Sleep(lookInterval)
					if _, settled := in.Positions(); !settled {
						t.Fatal("the ingress is unsettled again, so a restore would apply its start position")
					}
				}
				r.expect(in, values...)
			})
		})
	}
}
