package lease

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/kubeapi/kubeapitest"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/election/electiontest"
)

// link is a connection to the API server that can be cut.
type link struct {
	*kubeapitest.Store
	cut atomic.Bool
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.cut.Load() {
		return nil, errors.New("unreachable")
	}
	return l.Store.RoundTrip(r)
}

func connect(store *kubeapitest.Store) (Elector, *link) {
	l, client := &link{Store: store}, store.Client()
	client.Transport = l
	return Elector{Client: client, Name: "weir", Duration: time.Second, Log: slog.New(slog.DiscardHandler)}, l
}

// wins reports whether e becomes the leader within limit. It then leads until the test ends.
func wins(t *testing.T, e Elector, limit time.Duration) (<-chan struct{}, bool) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	lost, resign, err := e.Campaign(ctx)
	if err == nil {
		t.Cleanup(resign)
	}
	return lost, err == nil
}

func TestConformance(t *testing.T) {
	electiontest.Run(t, func(*testing.T) election.Elector {
		e, _ := connect(kubeapitest.New())
		e.Duration = 2 * time.Second
		return e
	})
}

func TestPartitionedLeaderIsReplacedAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, link := connect(kubeapitest.New())
		standby, _ := connect(link.Store)
		lost, _ := wins(t, leader, time.Second)
		link.cut.Store(true)
		if _, won := wins(t, standby, 950*time.Millisecond); won {
			t.Fatal("the standby won before the Lease expired")
		}
		if _, won := wins(t, standby, 2*time.Second); !won {
			t.Fatal("the standby did not take the expired Lease")
		}
		link.cut.Store(false)
		select {
		case <-lost:
		case <-time.After(time.Second):
			t.Fatal("the former leader was not notified")
		}
	})
}

func TestOutageKeepsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, first := connect(kubeapitest.New())
		standby, second := connect(first.Store)
		lost, _ := wins(t, leader, time.Second)
		first.cut.Store(true)
		time.AfterFunc(500*time.Millisecond, func() { second.cut.Store(true) })
		time.AfterFunc(5*time.Second, func() { second.cut.Store(false) })
		time.AfterFunc(5500*time.Millisecond, func() { first.cut.Store(false) })
		if _, won := wins(t, standby, 10*time.Second); won {
			t.Error("the standby won because it reconnected first")
		}
		select {
		case <-lost:
			t.Error("the leader stepped down")
		default:
		}
	})
}

func TestResignHandsOverBeforeExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _ := connect(kubeapitest.New())
		_, resign, err := e.Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		resign()
		if _, won := wins(t, e, time.Millisecond); !won {
			t.Error("the Lease was not released")
		}
	})
}
