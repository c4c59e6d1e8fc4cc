// Package lease elects the leading JobManager with a Kubernetes Lease.
//
// A candidate takes the Lease if it has no holder, or if it has not changed for its duration on the
// candidate's own clock, so clocks need not agree. Unlike client-go's election, a leader that cannot
// reach the API server keeps leading: the checkpoint storage fences it if it is replaced, and jobs
// keep committing during a control plane outage.
package lease

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

const (
	defaultDuration = 10 * time.Second
	// pollsPerDuration is how often the leader renews, and candidates read, within one duration.
	pollsPerDuration = 10
	// attemptTimeout leaves time for further renewals after one that hangs.
	attemptTimeout = 3 * time.Second
	// microTime is the only format that the API server accepts in a Lease.
	microTime = "2006-01-02T15:04:05.000000Z07:00"
)

// Elector is an election.Elector.
type Elector struct {
	Client   *kubeapi.Client
	Name     string        // of the Lease, which is created if it is missing
	Process  string        // prefix of the holder identity
	Duration time.Duration // whole seconds until a silent leader is replaced; default 10 s
	Log      *slog.Logger
}

type record struct {
	Metadata kubeapi.Metadata `json:"metadata"`
	Spec     struct {
		Holder      string `json:"holderIdentity,omitempty"`
		Seconds     int    `json:"leaseDurationSeconds,omitempty"`
		AcquireTime string `json:"acquireTime,omitempty"`
		RenewTime   string `json:"renewTime,omitempty"`
		Transitions int    `json:"leaseTransitions"`
	} `json:"spec"`
}

// candidate is the state of one campaign.
type candidate struct {
	Elector
	identity string
	version  string    // of the Lease at the last read; empty after an error
	changed  time.Time // when version was first read
	failing  bool
}

// Campaign waits until this process holds the Lease, and renews it until resign is called.
func (e Elector) Campaign(ctx context.Context) (lost <-chan struct{}, resign func(), err error) {
	e.Duration = cmp.Or(e.Duration, defaultDuration)
	c := &candidate{Elector: e, identity: e.Process + "_" + rand.Text()}
	detached := context.WithoutCancel(ctx)
	if !c.pollUntil(ctx, true) {
		c.release(detached) // a write may have succeeded without a response
		return nil, nil, ctx.Err()
	}
	term, cancel := context.WithCancel(detached)
	replaced := make(chan struct{})
	var renewal sync.WaitGroup
	renewal.Go(func() {
		if c.pollUntil(term, false) {
			close(replaced)
		}
	})
	return replaced, func() {
		cancel()
		renewal.Wait()
		c.release(detached)
	}, nil
}

// pollUntil claims the Lease repeatedly until the outcome is wantHeld. It returns false if ctx ends.
func (c *candidate) pollUntil(ctx context.Context, wantHeld bool) bool {
	tick := time.NewTicker(c.Duration / pollsPerDuration)
	defer tick.Stop()
	for ctx.Err() == nil {
		// A cancelled write could still be applied after release has read the Lease.
		held, err := c.claim(context.WithoutCancel(ctx))
		if err == nil && held == wantHeld {
			return ctx.Err() == nil
		}
		failing := err != nil && !kubeapi.IsConflict(err)
		if failing {
			c.version = "" // the leader may have been unable to renew, so restart its time
			if !c.failing {
				c.Log.Warn("cannot access the Lease; retrying", "lease", c.Name, "err", err)
			}
		}
		c.failing = failing
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	return false
}

// claim acquires or renews the Lease. It returns false, without an error, if another process holds it.
func (c *candidate) claim(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var r record
	err := c.Client.Get(ctx, kubeapi.Leases, c.Name, &r)
	missing := kubeapi.IsNotFound(err)
	if err != nil && !missing {
		return false, err
	}
	now := time.Now()
	if r.Metadata.ResourceVersion != c.version {
		c.version, c.changed = r.Metadata.ResourceVersion, now
	}
	stamp := now.UTC().Format(microTime)
	if r.Spec.Holder != c.identity {
		if r.Spec.Holder != "" && now.Sub(c.changed) <= time.Duration(r.Spec.Seconds)*time.Second {
			return false, nil
		}
		r.Spec.Holder, r.Spec.AcquireTime = c.identity, stamp
		r.Spec.Transitions++
	}
	r.Metadata.Name, r.Spec.RenewTime, r.Spec.Seconds = c.Name, stamp, int(c.Duration/time.Second)
	if missing {
		err = c.Client.Create(ctx, kubeapi.Leases, r)
	} else {
		err = c.Client.Update(ctx, kubeapi.Leases, c.Name, r)
	}
	return err == nil, err
}

// release clears the holder if it is this candidate, so that a standby need not wait for expiry.
func (c *candidate) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var r record
	err := c.Client.Get(ctx, kubeapi.Leases, c.Name, &r)
	if err == nil && r.Spec.Holder == c.identity {
		r.Spec.Holder = ""
		err = c.Client.Update(ctx, kubeapi.Leases, c.Name, r)
	}
	if err != nil && !kubeapi.IsNotFound(err) {
		c.Log.Warn("cannot release the Lease; it will expire", "lease", c.Name, "err", err)
	}
}
