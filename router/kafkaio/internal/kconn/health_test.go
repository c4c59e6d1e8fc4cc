package kconn

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
)

// hole is a connection that can silently drop writes.
type hole struct {
	net.Conn
	swallows func() bool
}

func (h hole) Write(b []byte) (int, error) {
	if h.swallows() {
		return len(b), nil
	}
	return h.Conn.Write(b)
}

func TestAClusterIsMissedOnlyWhenNoBrokerHasAnsweredForSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.NumBrokers(2), kfake.Ports(9092, 9093))
		var silent atomic.Pointer[[]string] // ports
		silent.Store(new([]string))
		config := WatchConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			_, port, bad := net.SplitHostPort(address)
			return hole{conn, func() bool { return slices.Contains(*silent.Load(), port) }}, errors.Join(err, bad)
		}}
		ctx, end := context.WithCancel(t.Context())
		defer end()
		steps := []struct {
			silent  []string
			missed  bool
			partial string // the port that the error names
		}{
			{nil, false, ""}, {[]string{"9093"}, false, "9093"}, {[]string{"9092"}, false, "9092"}, {[]string{"9092", "9093"}, true, ""},
			{[]string{"9092", "9093"}, true, ""}, {[]string{"9092"}, false, "9092"}, {nil, false, ""},
		}
		last := time.Now()
		err := Watch(ctx, config, func(err error) {
			if partial := errors.Is(err, router.ErrPartial); partial != (steps[0].partial != "") || partial && !strings.HasSuffix(err.Error(), steps[0].partial) {
				t.Errorf("with silence at %v: %v", steps[0].silent, err)
			} else if partial {
				err = nil
			}
			if took := time.Since(last); (err != nil) != steps[0].missed || err != nil && took < lookLimit || took > lookEvery+lookLimit {
				t.Errorf("with silence at %v: %v, after %v", steps[0].silent, err, took)
			}
			if steps, last = steps[1:], time.Now(); len(steps) == 0 {
				end()
				return
			}
			silent.Store(&steps[0].silent)
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// smallPackets is a connection on a path whose MTU is too low.
type smallPackets struct{ net.Conn }

func (c smallPackets) Write(b []byte) (int, error) {
	if len(b) > 1400 {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestAClusterIsMissedIfOnlySmallPacketsReachIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := kafkatest.Virtual(t, kfake.NumBrokers(1), kfake.Ports(9092))
		err := Look(t.Context(), WatchConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return smallPackets{conn}, err
		}})
		if err == nil {
			t.Error("the check passes")
		}
	})
}
