package etcd

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// candidate is one process in an election, with its key and its lease.
type candidate struct {
	client  *clientv3.Client
	session *concurrency.Session
	key     string
	lost    chan struct{}
	held    chan struct{} // closed when hold has ended
	leave   func()        // takes the process out of the election; may be called again
}

// join takes a lease, which the client renews from then on.
func join(ctx context.Context, client *clientv3.Client) (*candidate, error) {
	within, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	lease, err := client.Grant(within, int64(leaseTime/time.Second))
	if err != nil {
		return nil, fmt.Errorf("request a lease: %w", err)
	}
	session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, fmt.Errorf("renew a lease: %w", err)
	}
	return &candidate{
		client: client, session: session, lost: make(chan struct{}), held: make(chan struct{}),
		leave: sync.OnceFunc(func() {
			within, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
			defer cancel()
			_, _ = client.Revoke(within, lease.ID) // an etcd that does not hear of it waits for the lease to run out
			_ = client.Close()                     // likewise
		}),
	}, nil
}

// there says whether the process has its key still, which no other one can take from it.
func (c *candidate) there(ctx context.Context) (bool, error) {
	within, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := c.client.Get(within, c.key, clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("read this process's election key: %w", err)
	}
	return answer.Count > 0, nil
}

// hold closes lost when etcd says that the key is gone. The client gives a lease up when it has heard nothing for as long as that
// lasts; whether etcd has as well is asked for as long as it takes.
func (c *candidate) hold(log *slog.Logger) {
	defer close(c.held)
	ctx := c.client.Ctx() // until resign
	for silent := false; ; {
		<-c.session.Done()
		there, err := c.there(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			if !silent {
				log.Warn("etcd is unreachable; remaining leader unless another process is elected", "err", err)
				silent = true
			}
			pause(ctx)
			continue
		case !there:
			close(c.lost)
			return
		}
		if silent {
			log.Info("etcd is reachable again; this process is still the leader")
			silent = false
		}
		// It fails when the client is closed, and then its channel is.
		if session, err := concurrency.NewSession(c.client, concurrency.WithLease(c.session.Lease())); err == nil {
			c.session = session
		}
	}
}

func (c *candidate) resign() {
	c.leave()
	<-c.held
}
