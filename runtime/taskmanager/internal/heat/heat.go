// Package heat estimates which key groups and addresses of a task get the most invocations. It
// samples only while its results are being read.
package heat

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// lease is how long sampling continues after a read.
	lease = 30 * time.Second
	// period is the minimum length of a window. A read covers the last two windows.
	period = 10 * time.Second
	// samplesPerStride is the number of samples after which the sampling rate halves. So low
	// traffic is counted exactly, and the cost grows with the logarithm of the traffic.
	samplesPerStride = 2048
	// counters is the size of the Space-Saving summary (Metwally et al., 2005). It keeps every
	// address that has more than 1/counters of the samples.
	counters = 128
	// reported is the number of addresses that a read returns.
	reported = 20
)

// Sampler samples the messages of one task. The zero value is ready to use.
type Sampler struct {
	until atomic.Int64 // end of the lease in Unix milliseconds; 0 if sampling is off

	// These fields belong to the task's goroutine.
	skip   int // messages before the next sample
	random rand.PCG

	mu                sync.Mutex // guards the fields below
	first, keyGroups  int
	current, previous *window
}

type window struct {
	start   time.Time
	samples int
	groups  []uint64
	keys    []counter
}

type counter struct {
	wire.KeyCount
	hash      uint64
	inherited uint64 // the part of Count that may belong to evicted addresses
	samples   int
}

// Add counts messages that are about to run. Only the task's goroutine may call it.
func (s *Sampler) Add(messages []functions.Message, now int64) {
	if s.until.Load() != 0 {
		s.sample(messages, now)
	}
}

func (s *Sampler) sample(messages []functions.Message, now int64) {
	if s.skip >= len(messages) {
		s.skip -= len(messages)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now > s.until.Load() {
		s.until.Store(0)
		s.current, s.previous, s.skip = nil, nil, 0
		return
	}
	for w := s.current; s.skip < len(messages); w.samples++ {
		m, stride := &messages[s.skip], uint64(1)<<(w.samples/samplesPerStride)
		hash := functions.Hash(m.Key)
		if i := int(functions.GroupOf(hash, s.keyGroups)) - s.first; i >= 0 && i < len(w.groups) {
			w.groups[i] += stride
		}
		w.count(m, hash, stride)
		s.skip += 1 + int(s.random.Uint64()%(2*stride-1)) // random, because input may be periodic
	}
	s.skip -= len(messages)
}

func (w *window) count(m *functions.Message, hash, weight uint64) {
	least, lowest := 0, ^uint64(0)
	for i := range w.keys {
		c := &w.keys[i]
		if c.hash == hash && c.Function == m.Target && bytes.Equal(c.Key, m.Key) {
			c.Count += weight
			c.samples++
			return
		}
		if c.Count < lowest {
			least, lowest = i, c.Count
		}
	}
	if len(w.keys) < counters {
		least, w.keys = len(w.keys), append(w.keys, counter{})
	}
	c := &w.keys[least]
	c.hash, c.Function, c.Key = hash, m.Target, append(c.Key[:0], m.Key...)
	c.inherited, c.Count, c.samples = c.Count, c.Count+weight, 1
}

// Read returns the estimates for a task that owns the key groups [from, to), and starts or prolongs
// sampling. Any goroutine may call it.
func (s *Sampler) Read(now time.Time, from, to, keyGroups int) wire.Heat {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.UnixMilli() > s.until.Load() {
		s.current, s.first, s.keyGroups = nil, from, keyGroups
	}
	s.until.Store(now.Add(lease).UnixMilli())
	if s.current == nil || now.Sub(s.current.start) >= period {
		s.previous, s.current = s.current, &window{start: now, groups: make([]uint64, to-from)}
	}
	h := wire.Heat{FirstGroup: from, Groups: make([]uint64, to-from)}
	for _, w := range []*window{s.current, s.previous} {
		if w != nil {
			h.Seconds = now.Sub(w.start).Seconds()
			w.addTo(&h)
		}
	}
	slices.SortStableFunc(h.Keys, func(a, b wire.KeyCount) int { return cmp.Compare(b.Count, a.Count) })
	h.Keys = h.Keys[:min(len(h.Keys), reported)]
	return h
}

func (w *window) addTo(h *wire.Heat) {
	for i, n := range w.groups {
		h.Groups[i] += n
	}
	for _, c := range w.keys {
		if w.samples > samplesPerStride && c.samples < 3 { // sampled by chance
			continue
		}
		i := slices.IndexFunc(h.Keys, func(k wire.KeyCount) bool { return k.Function == c.Function && bytes.Equal(k.Key, c.Key) })
		if i < 0 {
			i, h.Keys = len(h.Keys), append(h.Keys, wire.KeyCount{Function: c.Function, Key: bytes.Clone(c.Key)})
		}
		h.Keys[i].Count += c.Count - c.inherited
	}
}
