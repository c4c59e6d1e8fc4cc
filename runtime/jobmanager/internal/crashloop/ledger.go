// Package crashloop staggers the restarts of jobs whose processes keep dying. See [Ledger].
package crashloop

import (
	"cmp"
	"context"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// threshold is the number of deaths in a row that makes a crash loop.
	threshold = 3
	// firstSpread is the time over which the jobs restart after that many. Each further death doubles it.
	firstSpread = 2 * time.Second
	// Memory is the time after a restart in which another death continues the row. It exceeds the 5
	// minutes for which Kubernetes delays the restart of a container.
	Memory = 10 * time.Minute
	// maxDeaths bounds a History.
	maxDeaths = 12
	// reportTime is how long the jobs of one process normally take to report its death.
	reportTime = time.Second
)

// Death is the end of a process in which a job was running.
type Death struct {
	Process string    `json:"process"`
	At      time.Time `json:"at"`      // when it was noticed; the same for all its jobs
	Attempt uint64    `json:"attempt"` // that it ended
	Restart time.Time `json:"restart"` // the job's turn
}

// History has the deaths in a row of one job, the oldest first. It is immutable.
type History []Death

// Recent returns h, or nil if the row has ended.
func (h History) Recent(now time.Time) History {
	if len(h) == 0 || now.Sub(h[len(h)-1].Restart) >= Memory {
		return nil
	}
	return h
}

// Looping reports whether the job's processes keep dying.
func (h History) Looping(now time.Time) bool { return len(h.Recent(now)) >= threshold }

// Ended reports whether the last death ended that attempt.
func (h History) Ended(attempt uint64) bool { return len(h) > 0 && h[len(h)-1].Attempt == attempt }

// String lists the deaths.
func (h History) String() string {
	var list []string
	for _, d := range h {
		list = append(list, d.Process+" at "+d.At.UTC().Format("15:04:05Z"))
	}
	return strings.Join(list, ", ")
}

// Ledger knows which jobs were running when processes died, and gives each a turn to restart. It does
// not know which job is the cause, if any is, so it only delays them.
//
// Jobs with fewer deaths go first. One that was still waiting at a death keeps its turn, so the cause
// cannot starve it. A Ledger is safe for concurrent use.
type Ledger struct {
	limit time.Duration
	log   *slog.Logger

	mu        sync.Mutex // guards the fields below
	jobs      map[string]History
	schedules map[string]*schedule // of the last death of each process
	noticed   chan struct{}        // a job in a crash loop has reported a death
}

// schedule is the order of restarts after one death.
type schedule struct {
	at     time.Time
	spread time.Duration
	order  []string // the jobs for which this death would be part of a crash loop
}

// New returns a Ledger that delays no restart by more than limit.
func New(limit time.Duration, log *slog.Logger) *Ledger {
	return &Ledger{limit: limit, log: log, jobs: map[string]History{}, schedules: map[string]*schedule{}, noticed: make(chan struct{}, 1)}
}

// Set replaces the history of a job, such as with a stored one.
func (l *Ledger) Set(job string, h History) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(h) == 0 {
		delete(l.jobs, job)
		return
	}
	l.jobs[job] = h
}

// History returns the recent deaths of a job.
func (l *Ledger) History(job string) History {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.jobs[job].Recent(time.Now())
}

// Died records that an attempt ended with a process, unless that is known. It returns how long the job
// must still wait.
func (l *Ledger) Died(job string, attempt uint64, process string, at time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, h := time.Now(), l.jobs[job]
	if !h.Ended(attempt) {
		s := l.scheduleOf(process, at, job)
		death := Death{Process: process, At: s.at, Attempt: attempt, Restart: now}
		if turn := slices.Index(s.order, job) + 1; turn > 0 {
			death.Restart = now.Add(s.spread * time.Duration(turn) / time.Duration(len(s.order)))
			select {
			case l.noticed <- struct{}{}:
			default:
			}
		}
		h = h.Recent(now)
		h = append(slices.Clone(h[max(0, len(h)+1-maxDeaths):]), death)
		l.jobs[job] = h
	}
	return min(max(h[len(h)-1].Restart.Sub(now), 0), l.limit) // the clock or the limit may have changed
}

// scheduleOf returns the schedule for a death, which its first job creates.
func (l *Ledger) scheduleOf(process string, at time.Time, job string) *schedule {
	s := l.schedules[process]
	if s != nil && at.Sub(s.at).Abs() < reportTime && !slices.ContainsFunc(l.jobs[job], func(d Death) bool { return d.Process == process && d.At.Equal(s.at) }) {
		return s
	}
	now := time.Now()
	maps.DeleteFunc(l.schedules, func(_ string, s *schedule) bool { return now.Sub(s.at) > Memory })
	maps.DeleteFunc(l.jobs, func(_ string, h History) bool { return h.Recent(now) == nil })
	s = &schedule{at: at}
	for name, h := range l.jobs {
		if len(h)+1 >= threshold {
			s.order = append(s.order, name)
			s.spread = max(s.spread, backoff.Delay(firstSpread, l.limit, len(h)+2-threshold))
		}
	}
	// Ties are shuffled, so that other jobs are running at each death.
	shuffled := func(name string) uint32 { return crc32.ChecksumIEEE([]byte(at.String()+name)) * 2654435761 }
	slices.SortFunc(s.order, func(a, b string) int {
		return cmp.Or(cmp.Compare(len(l.jobs[a]), len(l.jobs[b])), cmp.Compare(shuffled(a), shuffled(b)), strings.Compare(a, b))
	})
	l.schedules[process] = s
	return s
}

// Run logs the jobs of each recent death during a crash loop, until ctx ends. Only the log has them,
// because they may belong to several namespaces.
func (l *Ledger) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.noticed:
		}
		if backoff.Sleep(ctx, reportTime/2) {
			l.report()
		}
	}
}

func (l *Ledger) report() {
	jobs := map[Death][]string{}
	l.mu.Lock()
	for _, job := range slices.Sorted(maps.Keys(l.jobs)) {
		for _, d := range l.jobs[job] {
			key := Death{Process: d.Process, At: d.At.UTC()}
			jobs[key] = append(jobs[key], job)
		}
	}
	l.mu.Unlock()
	deaths := slices.SortedFunc(maps.Keys(jobs), func(a, b Death) int { return cmp.Or(a.At.Compare(b.At), strings.Compare(a.Process, b.Process)) })
	for _, d := range deaths[max(0, len(deaths)-maxDeaths):] {
		l.log.Error("processes keep dying; if a job is running at every death, consider weir pause JOB",
			"process", d.Process, "noticed", d.At, "jobs", strings.Join(jobs[d], ","))
	}
}
