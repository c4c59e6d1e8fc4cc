package main

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

// maxProblems bounds the problems that one event reports for a job.
const maxProblems = 3

// result is an output record: the nth message of a key.
type result struct {
	Key string
	N   int
}

// model checks a job's results. Each key has one sender, so its nth request must return n, and its
// output must be 1, 2, 3 and so on. It is safe for concurrent use.
type model struct {
	mu        sync.Mutex
	sent      map[string][]time.Time // when each message was first sent
	published map[string]int
	longest   time.Duration // from sending to the reply or the output, in this event
	problems  []error
}

func newModel() *model {
	return &model{sent: map[string][]time.Time{}, published: map[string]int{}}
}

// send records a new message, and returns its number.
func (m *model) send(key string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent[key] = append(m.sent[key], time.Now())
	return len(m.sent[key])
}

// reply records the response to the last request of a key.
func (m *model) reply(key, body string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.sent[key])
	m.longest = max(m.longest, time.Since(m.sent[key][n-1]))
	if body != fmt.Sprint(n) {
		m.problems = append(m.problems, fmt.Errorf("request %d of %s returned %.80s", n, key, body))
	}
}

func (m *model) output(r result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last := m.published[r.Key]; r.N != last+1 || r.N > len(m.sent[r.Key]) {
		m.problems = append(m.problems, fmt.Errorf("output %d of %s follows %d; %d were sent", r.N, r.Key, last, len(m.sent[r.Key])))
		return
	}
	m.published[r.Key] = r.N
	m.longest = max(m.longest, time.Since(m.sent[r.Key][r.N-1]))
}

func (m *model) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.problems = append(m.problems, err)
}

// progress returns the number of messages sent for each key.
func (m *model) progress() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts := map[string]int{}
	for key, times := range m.sent {
		counts[key] = len(times)
	}
	return counts
}

// served returns nil if every key has the output of more messages than it had sent at from. A
// client sends only after a reply, so it also has the replies to all but the last of them.
func (m *model) served(from map[string]int, more int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	stalled := maps.Clone(from)
	maps.DeleteFunc(stalled, func(key string, sent int) bool { return m.published[key] >= sent+more })
	if len(stalled) > 0 {
		return fmt.Errorf("%d of %d keys are not served", len(stalled), len(from))
	}
	return nil
}

// finish returns the longest pause and the problems since its last call.
func (m *model) finish() (time.Duration, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	longest, problems := m.longest, m.problems
	m.longest, m.problems = 0, nil
	return longest, errors.Join(problems[:min(len(problems), maxProblems)]...)
}
