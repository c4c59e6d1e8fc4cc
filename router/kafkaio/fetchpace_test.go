package kafkaio

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceOfFetches(t *testing.T) {
	const gap = 50 * time.Millisecond
	for name, c := range map[string]struct {
		lease, ends  time.Duration // ends is when a call revokes the lease
		full, behind bool
		want         time.Duration
	}{
		"without a lease":           {want: fetchGap},
		"full, without a lease":     {full: true},
		"caught up":                 {lease: time.Second, want: gap},
		"full, but caught up":       {lease: time.Second, full: true, want: gap},
		"a backlog":                 {lease: time.Second, full: true, behind: true},
		"a backlog of small pieces": {lease: time.Second, behind: true, want: fetchGap},
		"out of step":               {lease: time.Second + gap/2, want: gap / 2},
		"almost in step":            {lease: time.Second + gap/10, want: gap},
		"the lease runs out":        {lease: gap / 2, want: gap / 2},
		"the lease is revoked":      {lease: time.Second, ends: gap / 5, want: gap / 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fetcher{sent: time.Now(), full: c.full, behind: c.behind, wake: make(chan struct{}, 1)}
			f.in = &Ingress{fetchers: map[int32]*fetcher{1: f}}
			f.in.DelayFetches(gap, time.Now().Add(c.lease))
			if c.ends > 0 {
				time.AfterFunc(c.ends, func() { f.in.DelayFetches(gap, time.Now()) })
			}
			if err := f.pace(t.Context()); err != nil || time.Since(f.sent) != c.want {
				t.Errorf("%s: the next fetch follows after %v, want %v; error: %v", name, time.Since(f.sent), c.want, err)
			}
		})
	}
}
