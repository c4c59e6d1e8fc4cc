package elector

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// virtualElector returns a candidate in a virtual cluster. Nothing listens at its address.
func virtualElector(dial kconn.Dial, id string) *Elector {
	return New(ElectorConfig{
		Cluster: functions.Cluster{Address: kafkatest.Address}, Name: "weir-test-jobmanager", Process: "127.0.0.1:1", ID: id, Log: slog.New(slog.DiscardHandler), Dial: dial,
	})
}

// campaign elects the only candidate of a cluster.
func campaign(t *testing.T, dial kconn.Dial) (lost <-chan struct{}) {
	t.Helper()
	lost, resign, err := virtualElector(dial, "first").Campaign(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(resign)
	return lost
}

func TestALeaderOutlivesAnOutageOfAllBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		lost := campaign(t, dial)
		var away atomic.Bool
		away.Store(true)
		c.ControlKey(int16(kmsg.Heartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			return nil, errors.New("away"), away.Load()
		})
		c.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			away.Store(false)
			return nil, nil, false
		})
		select {
		case <-lost:
			t.Error("the leadership was given up, and nobody else can have it")
		case <-time.After(time.Minute):
		}
		if away.Load() {
			t.Error("it did not join the group anew")
		}
	})
}

func TestALeaderWhoseGroupHasForgottenItIsTold(t *testing.T) {
	for name, faults := range map[string][]kfake.Fault{
		"by its heartbeat": {{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownMemberID}},
		"when it joins those who came": {
			{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.RebalanceInProgress},
			{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.UnknownMemberID},
		},
		"when it comes back and is chosen again": {
			{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError},
			{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.UnknownMemberID},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dial := kafkatest.Virtual(t)
				lost := campaign(t, dial)
				c.Fault(faults...)
				select {
				case <-lost:
				case <-time.After(time.Minute):
					t.Error("it takes itself for the leader")
				}
			})
		})
	}
}

// A firewall's refusal looks the same as that of a closed port.
func TestALeaderThatWasNeverReachedStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dial := kafkatest.Virtual(t)
		lost := campaign(t, dial)
		looks := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups}, Observe: true, Count: -1})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, _, err := virtualElector(dial, "second").Campaign(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the second campaign: %v", err)
		}
		select {
		case <-lost:
			t.Error("it was removed")
		default:
		}
		if looks.Hits() == 0 {
			t.Error("nobody looked at it")
		}
	})
}
