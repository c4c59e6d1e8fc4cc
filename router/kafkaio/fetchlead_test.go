package kafkaio_test

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio"
)

func reportLostRecords(c *kfake.Cluster) {
	c.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
		p.LeaderEpoch, p.EndOffset = 0, 6 // the leader was elected without the records from 6 on
		topic := kmsg.NewOffsetForLeaderEpochResponseTopic()
		topic.Topic, topic.Partitions = "in", append(topic.Partitions, p)
		resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
}

func TestReadingResumesWithoutUsableLeaderEpochs(t *testing.T) {
	for name, test := range map[string]struct{ missing, elected, ignore bool }{
		"SameLeader":            {},
		"NoRequest":             {missing: true, elected: true},
		"Ignored":               {elected: true, ignore: true},
		"Ignored" + byLibrary:   {elected: true, ignore: true},
		"NoRequest" + byLibrary: {missing: true, ignore: true},
	} {
		t.Run(name, func(t *testing.T) {
			versions := kversion.Stable()
			if test.missing {
				versions.SetMaxKeyVersion(int16(kmsg.OffsetForLeaderEpoch), -1)
			}
			c, k := fake(t, kfake.MaxVersions(versions))
			k.Create(t, "in", 1)
			k.Write(t, "in", values(0, 10, 1)...)
			if test.elected {
				c.ShufflePartitionLeaders()
			}
			reportLostRecords(c)
			env := connector.Env{Log: slog.New(slog.DiscardHandler), Kafka: connector.Kafka{Library: k.library, IgnoreLeaderEpochs: test.ignore}}
			opened, err := kafkaio.Connector.OpenIngress(env, &router.IngressRequest{
				Spec:  &functions.Ingress{ID: "in", Cluster: k.cluster(), Topics: []functions.IngressTopic{{Topic: "in"}}},
				Tasks: 1, Positions: []router.Position{position(t, k, "in", 8)}, Started: true,
			})
			if err != nil {
				t.Fatal(err)
			}
			in := opened.(*kafkaio.Ingress)
			_, done := run(t, in)
			(&sequence{1, map[int32]int{0: 8}}).collect(t, in, done, 2)
		})
	}
}
