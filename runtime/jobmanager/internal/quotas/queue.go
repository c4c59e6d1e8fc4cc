package quotas

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// roomLimit is how long a command waits for other jobs to become idle and go to sleep.
	roomLimit = 3 * time.Second
	// yieldLimit is how long a job that was asked to sleep counts as about to release its usage.
	yieldLimit = 2 * time.Second
	// briefRun is how long a job that has just woken is expected to become idle again.
	briefRun = 2 * time.Second
	// reviewInterval is how often a claim is reviewed because those times may have passed.
	reviewInterval = time.Second
)

// claim is a job that waits for room in its namespace's quota.
//
// Claims are served in order. If one does not fit, the jobs that have been idle longest are asked to
// sleep, provided that this makes enough room. A claim that cannot be served does not block later ones,
// unless it would fit in place of the jobs that have just woken. The ResourceManager shares out the
// cluster's slots by the same rules.
type claim struct {
	job     string
	usage   Usage
	granted chan func() // capacity 1; receives the release
}

// idleJob is a job's offer to sleep early.
type idleJob struct {
	since time.Time
	asked time.Time // zero until sleep is called
	sleep func()
}

// SetIdle records that a job can sleep early, or with nil that it cannot. sleep must not block. The job
// declines it by calling SetIdle again.
func (q *Ledger) SetIdle(job string, sleep func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h := q.jobs[job]
	if h == nil { // it is deleted
		return
	}
	h.idle = nil
	if sleep != nil {
		h.idle = &idleJob{since: time.Now(), sleep: sleep}
	}
	q.serve(h.uses.namespace)
}

// Queued reports whether a job must use Await, because other jobs are waiting for room before it.
func (q *Ledger) Queued(job string, next Usage) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queues[next.namespace]) > 0 && (q.jobs[job] == nil || q.jobs[job].claimed == nil)
}

// Await waits until a usage fits or ctx ends. In the first case, it keeps the room for the job's
// Reserve until release is called.
func (q *Ledger) Await(ctx context.Context, job string, next Usage) (release func()) {
	c := &claim{job: job, usage: next, granted: make(chan func(), 1)}
	q.review(next.namespace, func(queue []*claim) []*claim { return append(queue, c) })
	for ctx.Err() == nil {
		select {
		case release = <-c.granted:
			return release
		case <-time.After(reviewInterval):
			q.review(next.namespace, func(queue []*claim) []*claim { return queue })
		case <-ctx.Done():
		}
	}
	q.review(next.namespace, func(queue []*claim) []*claim {
		return slices.DeleteFunc(queue, func(other *claim) bool { return other == c })
	})
	if len(c.granted) > 0 {
		return <-c.granted
	}
	return func() {}
}

// MakeRoom is Await for a command. It waits briefly, and only if jobs that scale to zero are in the
// way. The command's Reserve reports a failure.
func (q *Ledger) MakeRoom(ctx context.Context, job string, next Usage) (release func()) {
	q.mu.Lock()
	waits := !q.fits(job, next, nil) && q.fits(job, next, func(h *account) bool { return h.uses.sleeps })
	q.mu.Unlock()
	if !waits {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, roomLimit)
	defer cancel()
	return q.Await(ctx, job, next)
}

// review changes a namespace's queue, and serves it.
func (q *Ledger) review(namespace string, change func([]*claim) []*claim) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queues[namespace] = change(q.queues[namespace])
	q.serve(namespace)
}

// The caller of the following methods holds mu.

func (q *Ledger) fits(job string, next Usage, asleep func(*account) bool) bool {
	_, err := q.check(job, next, asleep)
	return err == nil
}

// serve grants the claims that fit, up to one that is about to.
func (q *Ledger) serve(namespace string) {
	blocked := false
	q.queues[namespace] = slices.DeleteFunc(q.queues[namespace], func(c *claim) bool {
		if blocked {
			return false
		}
		if !q.fits(c.job, c.usage, nil) {
			blocked = q.reclaim(c)
			return false
		}
		h := q.accountOf(c.job, namespace)
		c.granted <- q.hold(c.job, h, &h.claimed, c.usage)
		return true
	})
	if len(q.queues[namespace]) == 0 {
		delete(q.queues, namespace)
	}
}

// reclaim asks idle jobs to sleep for a claim, and reports whether it is expected to fit soon.
func (q *Ledger) reclaim(c *claim) bool {
	now, members := time.Now(), q.members[c.usage.namespace]
	leaving := func(h *account) bool { return h.idle != nil && now.Sub(h.idle.asked) < yieldLimit }
	available := func(h *account) bool { return leaving(h) || h.idle != nil && h.idle.asked.IsZero() }
	if !q.fits(c.job, c.usage, available) {
		return q.fits(c.job, c.usage, func(h *account) bool { return available(h) || h.uses.sleeps && now.Sub(h.started) < briefRun })
	}
	idle := slices.DeleteFunc(slices.Collect(maps.Keys(members)), func(job string) bool {
		return job == c.job || !available(members[job]) || leaving(members[job])
	})
	slices.SortFunc(idle, func(a, b string) int {
		return cmp.Or(members[a].idle.since.Compare(members[b].idle.since), cmp.Compare(a, b))
	})
	for _, job := range idle {
		if q.fits(c.job, c.usage, leaving) {
			break
		}
		members[job].idle.asked = now
		members[job].idle.sleep()
	}
	return true
}
