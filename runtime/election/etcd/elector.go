package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// leaseTime is how long a process may be silent until the next one is chosen. A dead leader is to be replaced within 5 s, of
	// which etcd takes half a second to notice and the next one a second to begin; one that is replaced by mistake costs no
	// task a restart. etcd grants no less than one and a half of its own election timeouts: 2 s by default.
	leaseTime = 3 * time.Second
	// requestTimeout bounds one request, so that an etcd without a majority is noticed and said: electing a leader of its own
	// takes it one to two seconds.
	requestTimeout = 5 * time.Second
	// leaveTimeout bounds how long the end of a process waits for etcd to hear of it.
	leaveTimeout = time.Second
	// retryPause is between two tries that failed: those that etcd answered, because the others take requestTimeout.
	retryPause = time.Second
)

// Config is what an Elector is made of.
type Config struct {
	Endpoints []string // of etcd's members, host:port
	Name      string   // of the election: processes with one name choose one of them
	Process   string   // what others see of this one, as the value of its key
	TLS       *functions.TLS
	Username  string // reference; empty where etcd has no users
	Password  string // reference
	Secrets   func(ref string) (string, error)
	Log       *slog.Logger
}

// Elector chooses one process of several. One that dies is replaced when it has been silent for 3 s, one that resigns at once.
type Elector struct {
	config    Config
	dial      []grpc.DialOption
	handshake atomic.Pointer[error] // why the last one failed, since this process last tried to join; nil when none did
}

// NewElector makes an Elector, and refuses certificates that cannot be used. Nothing connects before Campaign.
func NewElector(config Config) (*Elector, error) {
	e := &Elector{config: config}
	var err error
	if e.dial, err = e.dialOptions(); err != nil {
		return nil, fmt.Errorf("join an election through etcd: %w", err)
	}
	return e, nil
}

// errForgotten says that etcd was not heard of for as long as a lease lasts, while this process stood by.
var errForgotten = errors.New("etcd has not renewed the lease of this process")

// Campaign waits until this process is chosen, and for etcd as long as it is away.
func (e *Elector) Campaign(ctx context.Context) (lost <-chan struct{}, resign func(), err error) {
	said := map[string]bool{}
	for ctx.Err() == nil {
		e.handshake.Store(nil)
		c, err := e.stand(ctx)
		if err == nil {
			go c.hold(e.config.Log) // ends with resign
			return c.lost, c.resign, nil
		}
		if errors.Is(err, errForgotten) {
			clear(said) // it was heard of until then
			continue
		}
		reason := reasonOf(err)
		if failed := e.handshake.Load(); failed != nil && reason == silence { // etcd's client tells of the time only
			reason, err = "handshake", fmt.Errorf("%w: no TLS connection to etcd: %w", err, *failed)
		}
		if !said[reason] && ctx.Err() == nil {
			e.config.Log.Warn("leader election is waiting for etcd", "election", e.config.Name, "err", err)
			said[reason] = true
		}
		pause(ctx)
	}
	return nil, nil, ctx.Err()
}

// silence is the reason of all errors of an etcd that does not answer: their text may name another port each time.
const silence = "silence"

// reasonOf is what an error is said for, once: an etcd that comes back may refuse the password.
func reasonOf(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.Unavailable {
		return silence
	}
	return err.Error()
}

// prefix is what the keys of an election begin with. A name has no slash in it then, so no key is of two elections.
func (e *Elector) prefix() string { return url.PathEscape(e.config.Name) }

func pause(ctx context.Context) {
	backoff.Sleep(ctx, retryPause)
}

// stand joins the election once, and returns when this process is chosen.
func (e *Elector) stand(ctx context.Context) (*candidate, error) {
	client, err := e.connect(ctx)
	if err != nil {
		return nil, err
	}
	// So a member that is cut off from the others says so. Else its watch would never tell that the leader's key is gone, while another
	// member renews the lease. The client's own context is without this: the lease would be given up for one such member.
	ctx = clientv3.WithRequireLeader(ctx)
	c, err := join(ctx, client)
	if err != nil {
		_ = client.Close() // there is nothing to take back
		return nil, err
	}
	// The library waits for etcd whatever happens; only the end of the client ends that.
	given := context.AfterFunc(ctx, c.leave)
	silent := context.AfterFunc(c.session.Ctx(), c.leave)
	election := concurrency.NewElection(c.session, e.prefix())
	err = election.Campaign(ctx, e.config.Process)
	if err == nil {
		// The keys before ours are gone, and ours may be as well: that of a process that was stopped for a while.
		c.key = election.Key()
		var there bool
		if there, err = c.there(ctx); err == nil && !there {
			err = errForgotten
		}
	}
	switch {
	case !given(), !silent():
		err = errForgotten
	case err == nil:
		return c, nil
	}
	c.leave()
	return nil, err
}
