package standby

import (
	"slices"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// orderPause batches the epochs of a busy job. A failover replays about this much.
	orderPause = 100 * time.Millisecond
	// These limits bound a queue. It may hold more than minQueuedBytes only while that is less than
	// the checkpoint, which would be faster to read.
	maxQueuedFiles  = 8192
	maxQueuedInline = 16 << 20
	minQueuedBytes  = 256 << 20
	// A failed standby is loaded again after retryFirst, doubling up to retryMost.
	retryFirst = time.Second
	retryMost  = 5 * time.Minute
)

// feed is the sequence of orders to one TaskManager.
type feed struct {
	set  *Set
	name string

	// These are from the last full order.
	attempt              wire.Attempt
	version, parallelism int
	tasks                []int

	queued  uint64   // last epoch that is sent or in next; 0 if only a full order can continue
	next    *order   // nil if nothing is queued
	sent    []*order // without a response, oldest first
	sendAt  time.Time
	dropped time.Time // commit of the oldest epoch that was dropped from the queue

	// These are from the last response.
	loaded  []int
	applied uint64
	bytes   int64
	problem string

	failures int
	retryAt  time.Time
}

// order is a message whose manifest is pinned.
type order struct {
	wire.Follow
	since         time.Time // commit of its oldest epoch
	bytes, inline int64
}

// enqueue adds the deltas of the TaskManagers that run the followed tasks.
func (f *feed) enqueue(now time.Time, m *checkpoint.Manifest, places []wire.Place, acks map[string]*wire.Acknowledge) {
	if f.queued == 0 {
		return
	}
	if f.next == nil {
		changes := &checkpoint.Manifest{KeyGroups: m.KeyGroups, Inline: map[string][]byte{}}
		f.next = &order{Follow: wire.Follow{Attempt: f.attempt, After: f.queued, Manifest: changes}, since: now}
		f.set.pinned[changes] = true
	}
	o, changes := f.next, f.next.Manifest
	facts.Follow(changes, m)
	f.queued, changes.Number = m.Number, m.Number
	changes.Snapshots = m.Snapshots[:1] // for LastEpoch
	seen := map[string]bool{}
	for _, task := range f.tasks {
		ack := acks[places[task].Endpoint]
		delta := ack.Delta
		if delta.Name == "" || seen[delta.Name] {
			continue
		}
		seen[delta.Name], delta.Number = true, m.Number
		changes.Deltas = append(changes.Deltas, delta)
		o.bytes += delta.Length
		if b, ok := ack.Inline[delta.Name]; ok {
			changes.Inline[delta.Name] = b
			o.inline += delta.Length
		}
	}
	if len(changes.Deltas) > planted.Limit(maxQueuedFiles, 6) || o.inline > maxQueuedInline || o.bytes > minQueuedBytes && o.bytes > size(m) {
		f.interrupt()
	}
}

func size(m *checkpoint.Manifest) (bytes int64) {
	for _, ref := range m.Files() {
		bytes += ref.Length
	}
	return bytes
}

// interrupt drops the queue, so that a full order follows.
func (f *feed) interrupt() {
	if f.next != nil {
		f.dropped = f.next.since
		delete(f.set.pinned, f.next.Manifest)
	}
	f.queued, f.next, f.loaded = 0, nil, nil
}

// forget is interrupt, and also stops waiting for responses.
func (f *feed) forget() {
	f.interrupt()
	for _, o := range f.sent {
		delete(f.set.pinned, o.Manifest)
	}
	f.sent, f.bytes = nil, 0
}

// advance sends the next order after the last one's response, and returns when it must run again.
func (f *feed) advance(now time.Time, at Head) time.Time {
	if len(f.sent) > 0 {
		return now.Add(lagNotice) // refreshes the metrics of an idle job
	}
	tasks := f.set.placed.Standbys[f.name]
	changed := f.attempt != at.Attempt || f.version != at.Version.Number || !slices.Equal(f.tasks, tasks)
	incomplete := f.queued != at.Manifest.LastEpoch() || len(f.loaded) < len(tasks)
	switch {
	case changed || incomplete && !now.Before(f.retryAt):
		f.flush() // the manifest may have compacted these changes
		o := &order{Follow: wire.Follow{Attempt: at.Attempt, Version: at.Version, Tasks: tasks, Manifest: new(*at.Manifest)}, since: now}
		if !f.dropped.IsZero() {
			o.since, f.dropped = f.dropped, time.Time{}
		}
		if f.parallelism != at.Version.Job.Parallelism {
			f.loaded, f.applied = nil, 0
		}
		f.attempt, f.version, f.parallelism, f.tasks = at.Attempt, at.Version.Number, at.Version.Job.Parallelism, tasks
		f.queued, f.set.pinned[o.Manifest] = at.Manifest.LastEpoch(), true
		f.send(o)
	case f.next != nil && now.Before(f.sendAt):
		return f.sendAt
	case f.next != nil:
		f.sendAt = now.Add(orderPause)
		f.flush()
	case incomplete:
		return f.retryAt
	default:
		return time.Time{}
	}
	return now.Add(lagNotice)
}

func (f *feed) flush() {
	if o := f.next; o != nil {
		f.next = nil
		f.send(o)
	}
}

func (f *feed) send(o *order) {
	f.set.lastID++
	o.ID = f.set.lastID
	f.sent = append(f.sent, o)
	f.set.send(f.name, &o.Follow)
}

func (f *feed) followed(now time.Time, report *wire.Followed) {
	if report.ID != 0 {
		at := slices.IndexFunc(f.sent, func(o *order) bool { return o.ID == report.ID })
		if at < 0 {
			return
		}
		if len(report.Tasks) > 0 {
			f.applied = f.sent[at].Manifest.LastEpoch()
		}
		delete(f.set.pinned, f.sent[at].Manifest)
		f.sent = slices.Delete(f.sent, at, at+1)
	}
	if f.bytes = report.Bytes; f.queued != 0 {
		f.loaded = report.Tasks
	}
	switch {
	case report.Error != "" && !now.Before(f.retryAt):
		if now.Sub(f.retryAt) > 2*retryMost {
			f.failures = 0
		}
		f.failures++
		f.problem, f.retryAt = report.Error, now.Add(backoff.Delay(retryFirst, retryMost, f.failures))
	case len(report.Tasks) == len(f.tasks):
		f.problem = ""
	}
}

// lag returns the age of the oldest commit that the TaskManager has not confirmed.
func (f *feed) lag(now time.Time) time.Duration {
	switch {
	case len(f.sent) > 0:
		return now.Sub(f.sent[0].since)
	case f.next != nil:
		return now.Sub(f.next.since)
	}
	return 0
}
