package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// DurableReplicas is the replication factor of new topics if the cluster has that many brokers.
	DurableReplicas = 3
	// DurableInSync is the min.insync.replicas at which no single broker can lose a record.
	DurableInSync = 2
	// SegmentBytes bounds the active segment, which compaction never reaches. Confluent Cloud
	// rejects values below 50 MiB.
	SegmentBytes = "67108864"
	// propagationTimeout bounds the wait for a broker to learn of a new topic.
	propagationTimeout = 10 * time.Second
)

// Names of the topic settings that decide durability.
const (
	SettingInSync  = "min.insync.replicas"
	SettingUnclean = "unclean.leader.election.enable"
)

// TopicSpec describes a topic to create.
type TopicSpec struct {
	Name       string
	Partitions int
	// Exclusive makes it an error if the topic exists.
	Exclusive bool
	// MinReplicas is the lowest acceptable replication factor. Zero accepts any.
	MinReplicas int
	// InSync returns min.insync.replicas for a replication factor.
	InSync func(replicas int) int
	// Required settings are always sent. Preferred settings are dropped if the cluster rejects them.
	Required, Preferred map[string]string
}

// AvailableInSync returns the highest min.insync.replicas that allows writes with one broker down.
func AvailableInSync(replicas int) int { return min(DurableInSync, max(1, replicas-1)) }

// CreateTopic is CreateDurable for a topic that needs no special settings.
func CreateTopic(ctx context.Context, adm *kadm.Client, topic string, partitions int, configs map[string]string) error {
	return CreateDurable(ctx, adm, TopicSpec{Name: topic, Partitions: partitions, InSync: AvailableInSync, Required: configs})
}

// CreateDurable creates a topic with up to 3 replicas, unless it exists. If the cluster's policy
// rejects the request, it leaves first the preferred settings, then min.insync.replicas, and then
// the replication factor to the broker.
func CreateDurable(ctx context.Context, adm *kadm.Client, spec TopicSpec) error {
	const brokerDefault = -1
	for replicas := DurableReplicas; ; {
		resp, err := adm.CreateTopic(ctx, int32(spec.Partitions), int16(replicas), spec.configs(replicas), spec.Name)
		rejected := errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig)
		switch {
		case err == nil, errors.Is(err, kerr.TopicAlreadyExists) && !spec.Exclusive:
			return nil
		case errors.Is(err, kerr.InvalidReplicationFactor) && replicas > max(1, spec.MinReplicas):
			replicas--
		case rejected && spec.Preferred != nil:
			spec.Preferred = nil
		case rejected && spec.InSync != nil:
			spec.InSync = nil
		case rejected && replicas != brokerDefault && spec.MinReplicas <= 1:
			replicas = brokerDefault
		default:
			return creationError(spec.Name, err, resp.ErrMessage)
		}
	}
}

// AwaitTopic waits until every reachable broker reports a leader for each partition of a new
// topic. The controller confirms a creation before the brokers have read it from the metadata log.
// The topic exists either way, so a broker that fails or lags is not an error.
func AwaitTopic(ctx context.Context, cl *kgo.Client, topic string) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, broker := range cl.DiscoveredBrokers() {
		wg.Go(func() {
			for try := 1; ; try++ {
				topics, err := kconn.Metadata(ctx, broker, []string{topic})
				t := topics[topic]
				pending := kerr.IsRetriable(t.Err) || slices.Contains(t.Leaders, -1)
				if err != nil || !pending || kconn.Pause(ctx, try) != nil {
					return
				}
			}
		})
	}
	wg.Wait()
}

// creationError includes the broker's message, which names the setting that it rejects.
func creationError(topic string, err error, message string) error {
	if message == "" {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return fmt.Errorf("create topic %s: %w (broker: %q)", topic, err, message)
}

func (s *TopicSpec) configs(replicas int) map[string]*string {
	configs := map[string]*string{}
	for _, settings := range []map[string]string{s.Preferred, s.Required} {
		for name, value := range settings {
			configs[name] = &value
		}
	}
	if s.InSync != nil && configs[SettingInSync] == nil {
		configs[SettingInSync] = kadm.StringPtr(strconv.Itoa(s.InSync(replicas)))
	}
	return configs
}

// topicConfig holds the settings that a broker reports for a topic, or why it reports none.
type topicConfig struct {
	Values map[string]string
	Err    error
}

// DescribeConfigs returns the settings of topics. Unlike kadm, it reports a missing permission per
// topic.
func DescribeConfigs(ctx context.Context, cl *kgo.Client, names ...string) (map[string]topicConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	resp, err := kconn.Request[*kmsg.DescribeConfigsResponse](ctx, cl, req)
	if err != nil {
		return nil, err
	}
	configs := map[string]topicConfig{}
	for _, name := range names {
		configs[name] = topicConfig{Err: kerr.UnknownTopicOrPartition}
	}
	for _, r := range resp.Resources {
		values := map[string]string{}
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
		configs[r.ResourceName] = topicConfig{values, kerr.ErrorForCode(r.ErrorCode)}
	}
	return configs, nil
}
