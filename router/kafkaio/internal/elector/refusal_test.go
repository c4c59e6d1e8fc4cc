package elector

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

func TestACandidateEndsWhenKafkaDoesNotCeaseToRefuseIt(t *testing.T) {
	const always = 10 * refusalLimit
	for name, c := range map[string]struct {
		key     kmsg.Key
		refusal *kerr.Error
		lasts   time.Duration
		there   bool // the election's topic exists
		want    error
	}{
		"it may not create the topic":         {kmsg.CreateTopics, kerr.TopicAuthorizationFailed, always, false, router.ErrAuth},
		"it may not create the topic yet":     {kmsg.CreateTopics, kerr.TopicAuthorizationFailed, refusalLimit / 2, false, nil},
		"it need not create it":               {kmsg.CreateTopics, kerr.TopicAuthorizationFailed, always, true, nil},
		"it may not be in the group":          {kmsg.JoinGroup, kerr.GroupAuthorizationFailed, always, true, router.ErrAuth},
		"it may not be in the group yet":      {kmsg.JoinGroup, kerr.GroupAuthorizationFailed, refusalLimit / 2, true, nil},
		"its new password has not come yet":   {kmsg.JoinGroup, kerr.SaslAuthenticationFailed, refusalLimit / 2, true, nil},
		"the group is not reached for longer": {kmsg.JoinGroup, kerr.CoordinatorNotAvailable, always, true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const topic = "weir-test-jobmanager"
				var seeds []kfake.Opt
				if c.there {
					seeds = append(seeds, kfake.SeedTopics(1, topic))
				}
				cluster, dial := kafkatest.Virtual(t, seeds...)
				fault := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{c.key}, Err: c.refusal, Count: -1})
				time.AfterFunc(c.lasts, fault.Remove)
				e := New(ElectorConfig{
					Cluster: functions.Cluster{Address: kafkatest.Address}, Name: topic, Process: kafkatest.Address, Log: slog.New(slog.DiscardHandler), Dial: dial,
				})
				began := time.Now()
				_, resign, err := e.Campaign(t.Context())
				if err == nil {
					resign()
				}
				if took := time.Since(began); !errors.Is(err, c.want) || err != nil && took < refusalLimit {
					t.Errorf("campaign: %v after %v, want %v", err, took, c.want)
				}
			})
		})
	}
}
