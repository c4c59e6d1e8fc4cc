package kafkaio_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// starts returns an ingress's start positions, once all are resolved.
func starts(t *testing.T, k *kafka, of functions.Ingress, except ...string) []router.Position {
	t.Helper()
	of.ID, of.Cluster = "in", k.cluster()
	in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{Tasks: 1, Ingress: of, Except: except})
	if err != nil {
		t.Fatal(err)
	}
	_, done := run(t, in)
	for {
		if positions, settled := in.Positions(); settled {
			return positions
		}
		select {
		case <-in.Ready():
		case err := <-done:
			t.Fatalf("ingress ended: %v", err)
		}
	}
}

// Reading Weir's own topics would loop forever.
func TestAPatternMatchesNoTopicOfWeirsOwn(t *testing.T) {
	_, k := fake(t)
	for _, topic := range []string{"clicks", "weir-markers", "checkpoints", "letters"} {
		k.Create(t, topic, 1)
	}
	of := functions.Ingress{Topics: []functions.IngressTopic{{Pattern: ".*"}}, Invalid: functions.Invalid{DeadLetter: "letters"}}
	if got := starts(t, k, of, "checkpoints"); len(got) != 1 || got[0].Topic != "clicks" {
		t.Errorf("it reads %+v, want clicks alone", got)
	}
	of.Topics = append(of.Topics, functions.IngressTopic{Topic: "letters"})
	if got := starts(t, k, of, "checkpoints"); len(got) != 2 {
		t.Errorf("it reads %+v, want what is named too", got)
	}
}

// Until such a broker has the cluster's metadata, it lists no topics and no brokers.
func TestATopicThatABrokerWhichHasJustStartedDoesNotKnowIsNotAbsent(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "clicks", 1)
	k.Write(t, "clicks", numberedValues(5, 1)...)
	for name, topic := range map[string]functions.IngressTopic{"Named": {Topic: "clicks"}, "ToBeCreated": {Topic: "clicks", Create: 1}, "Matched": {Pattern: "cl.*"}} {
		t.Run(name, func(t *testing.T) {
			c.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := req.ResponseKind().(*kmsg.MetadataResponse)
				for _, asked := range req.(*kmsg.MetadataRequest).Topics {
					unknown := kmsg.NewMetadataResponseTopic()
					unknown.Topic, unknown.ErrorCode = asked.Topic, kerr.UnknownTopicOrPartition.Code
					resp.Topics = append(resp.Topics, unknown)
				}
				return resp, nil, true
			})
			got := starts(t, k, functions.Ingress{Topics: []functions.IngressTopic{topic}, Start: functions.Start{Type: "latest"}})
			if len(got) != 1 || got[0].Offset != 5 {
				t.Errorf("it begins at %+v, want offset 5", got)
			}
		})
	}
}

func TestATopicOfWhichBrokersTellNothingAtFirstBeginsWhereTheJobSays(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "clicks", 1)
	k.Write(t, "clicks", numberedValues(5, 1)...)
	for name, topic := range map[string]functions.IngressTopic{"Named": {Topic: "clicks"}, "ToBeCreated": {Topic: "clicks", Create: 1}} {
		t.Run(name, func(t *testing.T) {
			c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "clicks", Err: kerr.LeaderNotAvailable})
			got := starts(t, k, functions.Ingress{Topics: []functions.IngressTopic{topic}, Start: functions.Start{Type: "latest"}})
			if len(got) != 1 || got[0].Offset != 5 {
				t.Errorf("it begins at %+v, want offset 5", got)
			}
		})
	}
}

// headless makes a partition leaderless.
func headless(c *kfake.Cluster, topic string, partition int32) *kfake.FaultHandle {
	return c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Partitions: []int32{partition}, Err: kerr.LeaderNotAvailable, Count: -1})
}

func TestAPartitionWithoutLeaderThatAppearedSinceKeepsNoOtherWaiting(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "in", 4)
	k.Write(t, "in", numberedValues(40, 4)...)
	away := headless(c, "in", 3)
	from := position(t, k, "in", 5)
	in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{Tasks: 1, Positions: []router.Position{from}, Started: true, Ingress: functions.Ingress{
		ID: "in", Cluster: k.cluster(), Topics: []functions.IngressTopic{{Topic: "in"}}, Start: functions.Start{Type: "latest"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	_, done := run(t, in)
	drain(t, in, done, 25)
	if positions, settled := in.Positions(); len(positions) != 3 || !settled {
		t.Errorf("it begins at %+v, settled: %v, want three partitions, and the last to begin later at its start", positions, settled)
	}
	away.Remove()
	drain(t, in, done, 10)
}

func TestPartitionsBeginTogetherWhereTheJobSaysWhere(t *testing.T) {
	for name, of := range map[string]functions.Ingress{
		"Earliest":     {},
		"Latest":       {Start: functions.Start{Type: "latest"}},
		"ResetLatest":  {Start: functions.Start{Type: "group-offsets", Reset: "latest"}, Group: "none"},
		"UpToTheirEnd": {Bounded: &functions.Bound{Type: "latest"}},
	} {
		t.Run(name, func(t *testing.T) {
			c, k := fake(t)
			k.Create(t, "in", 4)
			k.Write(t, "in", numberedValues(40, 4)...)
			away := headless(c, "in", 3)
			of.ID, of.Cluster, of.Topics = "in", k.cluster(), []functions.IngressTopic{{Topic: "in"}}
			log := &journal{}
			in, err := kafkaio.OpenIngress(kafkaio.IngressConfig{Tasks: 1, Ingress: of, Log: slog.New(slog.NewTextHandler(log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			_, done := run(t, in)
			// Requests cannot be counted, because franz-go also requests metadata within a round.
			until(t, "hear that looks have failed", func(context.Context) bool { return log.count("partition discovery failed") > 0 })
			want := 0
			if name == "Earliest" {
				want = 3
			}
			if positions, settled := in.Positions(); len(positions) != want || settled || in.Done() {
				t.Errorf("%d partitions have begun, want %d; settled: %v, done: %v", len(positions), want, settled, in.Done())
			}
			away.Remove()
			for settled := false; !settled; {
				select {
				case <-in.Ready():
					_, settled = in.Positions()
				case err := <-done:
					t.Fatalf("ingress ended: %v", err)
				}
			}
			positions, _ := in.Positions()
			for _, p := range positions {
				if at := map[bool]int64{true: 10}[of.Start.Type != ""]; p.Offset != at || len(positions) != 4 {
					t.Errorf("%d partitions, one begins at %d, want 4 at %d", len(positions), p.Offset, at)
				}
			}
			if of.Bounded != nil {
				if records, _ := toTheEnd(t, in, done); records != 40 {
					t.Errorf("%d records, want 40", records)
				}
			}
		})
	}
}
