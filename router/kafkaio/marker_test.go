package kafkaio_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// A deposed leader that has not found out yet reports a stale end of the marker partition.
func TestALaneIsNotRecoveredByWhatADeposedLeaderSays(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "out", 1)
	e, l := laneTo(t, k, "out")
	within(t, "recover", func(ctx context.Context) error {
		if err := errors.Join(l.Recover(ctx, false, 0, nil, nil), l.Publish(ctx, 1, faultBox("out", 0))); err != nil {
			return err
		}
		old, err := k.adm.ListEndOffsets(ctx, "weir-markers")
		if err == nil {
			err = l.Publish(ctx, 2, faultBox("out", 1))
		}
		if err != nil {
			return err
		}
		left := 2 // responses from the deposed leader
		c.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if left--; left < 0 {
				return nil, nil, false
			}
			c.KeepControl()
			asked, resp := req.(*kmsg.ListOffsetsRequest).Topics[0], req.ResponseKind().(*kmsg.ListOffsetsResponse)
			topic := kmsg.NewListOffsetsResponseTopic()
			topic.Topic = asked.Topic
			for _, p := range asked.Partitions {
				part := kmsg.NewListOffsetsResponseTopicPartition()
				part.Partition, part.Offset = p.Partition, old[asked.Topic][p.Partition].Offset
				topic.Partitions = append(topic.Partitions, part)
			}
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})
		return l.Recover(ctx, true, 2, nil, []router.Pending{{Number: 2, Outbox: faultBox("out", 1)}})
	})
	if got := k.Read(t, "out"); len(got) != 20 {
		t.Errorf("%d records are there, want 20", len(got))
	}
	if err := errors.Join(l.Close(), e.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestALaneIsRecoveredBesideMarkersWithoutLeader(t *testing.T) {
	c, k := fake(t)
	k.Create(t, "out", 1)
	e, l := laneTo(t, k, "out")
	within(t, "recover", func(ctx context.Context) error {
		if err := errors.Join(l.Recover(ctx, false, 0, nil, nil), l.Publish(ctx, 1, faultBox("out", 0))); err != nil {
			return err
		}
		ends, err := k.adm.ListEndOffsets(ctx, "weir-markers")
		if err != nil {
			return err
		}
		for _, o := range ends["weir-markers"] {
			if o.Offset == 0 { // it is not the lane's
				headless(c, "weir-markers", o.Partition)
			}
		}
		return l.Recover(ctx, true, 1, nil, nil)
	})
	if err := errors.Join(l.Close(), e.Close()); err != nil {
		t.Fatal(err)
	}
}

// An operator may create the topic with one partition, and add more later.
func TestAMarkerIsFoundWhenItsTopicHasGrown(t *testing.T) {
	_, k := fake(t)
	k.Create(t, "out", 1)
	k.Create(t, "weir-markers", 1)
	e, _ := laneTo(t, k, "out")
	const lanes = 8
	cookies := make([][]byte, lanes)
	within(t, "recover", func(ctx context.Context) error {
		for last, partitions := range []int{1, 3, 16} {
			var published []router.Pending // although no manifest records it
			if partitions > 1 {
				published = []router.Pending{{Number: uint64(last), Outbox: faultBox("out", uint64(last-1))}}
				if _, err := k.adm.UpdatePartitions(ctx, partitions, "weir-markers"); err != nil {
					return err
				}
			}
			for n := range lanes {
				l, err := e.Lane("lane-" + strconv.Itoa(n))
				if err == nil {
					err = l.Recover(ctx, last > 0, uint64(last), cookies[n], published)
				}
				if err == nil {
					cookies[n] = l.Cookie()
					err = errors.Join(l.Publish(ctx, uint64(last+1), faultBox("out", uint64(last))), l.Close())
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
	if got := len(k.Read(t, "out")); got != 3*10*lanes {
		t.Errorf("%d records are there, want %d", got, 3*10*lanes)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestMarkersOutliveABroker(t *testing.T) {
	safe := map[string]*string{"cleanup.policy": kadm.StringPtr("compact"), "min.insync.replicas": kadm.StringPtr("2"), "unclean.leader.election.enable": kadm.StringPtr("false")}
	unsafe := map[string]*string{"min.insync.replicas": kadm.StringPtr("1"), "unclean.leader.election.enable": kadm.StringPtr("true")}
	for name, one := range map[string]struct {
		brokers  int
		replicas int16              // of a pre-existing topic
		settings map[string]*string // of that topic
		inSync   string             // the topic's expected final value
		warnings []string           // by setting
	}{
		"MadeByWeir":               {3, 0, nil, "2", nil},
		"MadeByWeirWithTwoBrokers": {2, 0, nil, "1", nil},
		"MadeByWeirWithOneBroker":  {1, 0, nil, "1", nil},
		"MadeAsByWeir":             {3, 3, safe, "2", nil},
		"MadeByOthers":             {3, 3, unsafe, "1", []string{"cleanup.policy", "min.insync.replicas", "unclean.leader.election.enable"}},
		"MadeWithOneCopy":          {3, 1, nil, "1", []string{"cleanup.policy", "replicas"}},
		"MadeWhileABrokerWasAway":  {3, 2, safe, "2", []string{"replicas"}},
		"MadeForOneBroker":         {1, 1, unsafe, "1", []string{"cleanup.policy"}},
	} {
		t.Run(name, func(t *testing.T) {
			c, k := fake(t, kfake.NumBrokers(one.brokers))
			// The first DescribeConfigs fails, and is retried.
			c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "weir-markers", Err: kerr.RequestTimedOut})
			var log bytes.Buffer
			e, err := kafkaio.OpenEgress(kafkaio.EgressConfig{Cluster: k.cluster(), Log: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			within(t, "recover lanes", func(ctx context.Context) error {
				if one.replicas > 0 {
					if _, err := k.adm.CreateTopic(ctx, 16, one.replicas, one.settings, "weir-markers"); err != nil {
						return err
					}
				}
				for n := range 15 { // each refreshes the topic, and every sixth its settings
					l, err := e.Lane(strconv.Itoa(n))
					if err == nil {
						err = errors.Join(l.Recover(ctx, false, 0, nil, nil), l.Close())
					}
					if err != nil {
						return err
					}
				}
				configs, err := k.adm.DescribeTopicConfigs(ctx, "weir-markers")
				if err != nil {
					return err
				}
				for _, c := range configs[0].Configs {
					if c.Key == "min.insync.replicas" && c.MaybeValue() != one.inSync {
						t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), one.inSync)
					}
				}
				return nil
			})
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			var warnings []string
			for _, found := range regexp.MustCompile(`markers may be lost.* setting=(\S+)`).FindAllStringSubmatch(log.String(), -1) {
				warnings = append(warnings, found[1])
			}
			if slices.Sort(warnings); !slices.Equal(warnings, one.warnings) {
				t.Errorf("warnings of %q, want %q:\n%s", warnings, one.warnings, log.String())
			}
		})
	}
}
