package taskmanager

import (
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// maxProfileBytes limits a response, so that it does not delay control messages for long.
const maxProfileBytes = 4 << 20

// profilable is an optional extension of Module.
type profilable interface {
	// StartProfile samples the module's instances until EndProfile, or until the lease expires.
	StartProfile(lease time.Duration)
	// EndProfile stops sampling. Its result may block, and passes each call stack to add.
	EndProfile() func(add func(stack []string, samples int64, d time.Duration)) error
}

// profileSession is the profile that a worker is taking.
type profileSession struct {
	id      uint64
	version int
	expires time.Time
}

// profile starts or collects a profile of the job's guests.
func (w *worker) profile(group *errgroup.Group, q *wire.Query) {
	result, current := &wire.Profile{Tasks: len(w.tasks)}, w.versions.current
	answer := &wire.Answer{Attempt: w.attempt, ID: q.ID, Profile: result}
	var modules []profilable
	for _, m := range current.Modules {
		if p, ok := m.(profilable); ok {
			modules = append(modules, p)
		}
	}
	s := &w.sampling
	switch lease, active := q.Profile.Lease, s.version == current.Version && time.Now().Before(s.expires); {
	case len(modules) == 0:
		result.Refusal = "its modules do not support profiling"
	case lease > 0 && active:
		result.Refusal = "another profile is in progress; wait until it ends"
	case lease > 0:
		*s = profileSession{q.Profile.ID, current.Version, time.Now().Add(lease)}
		for _, m := range modules {
			m.StartProfile(lease)
		}
	case !active || s.id != q.Profile.ID:
		result.Refusal = "it restarted or changed its version during the profile; try again"
	default:
		*s = profileSession{}
		collect := endProfiles(modules, result)
		group.Go(func() error { collect(); w.send(answer); return nil })
		return
	}
	w.send(answer)
}

// endProfiles stops sampling, and returns a function that fills in the result.
func endProfiles(modules []profilable, result *wire.Profile) func() {
	var reads []func(func([]string, int64, time.Duration)) error
	for _, m := range modules {
		reads = append(reads, m.EndProfile())
	}
	b := profileBuilder{Profile: result, indexes: map[string]int{}}
	return func() {
		for _, read := range reads {
			if err := read(b.add); err != nil {
				result.Refusal = "its function names are unavailable: " + err.Error()
			}
		}
	}
}

type profileBuilder struct {
	*wire.Profile
	indexes map[string]int
	bytes   int
	full    bool // the last stack stands for all further ones
}

func (b *profileBuilder) add(stack []string, samples int64, d time.Duration) {
	const stackBytes, frameBytes = 48, 6 // as JSON
	if !b.full {
		if b.full = b.bytes > maxProfileBytes; b.full {
			stack = []string{"[other]"}
		}
		frames := make([]int, len(stack))
		for i, name := range stack {
			if _, known := b.indexes[name]; !known {
				b.indexes[name], b.Functions = len(b.Functions), append(b.Functions, name)
				b.bytes += len(name)
			}
			frames[i] = b.indexes[name]
		}
		b.Stacks = append(b.Stacks, wire.ProfileStack{Frames: frames})
		b.bytes += stackBytes + frameBytes*len(stack)
	}
	last := &b.Stacks[len(b.Stacks)-1]
	last.Samples, last.Nanos = last.Samples+samples, last.Nanos+d.Nanoseconds()
}
