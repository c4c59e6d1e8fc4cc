package guest

import (
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/membudget"
)

const (
	// effectsFactor times the size of a call's effects is what applying them takes.
	effectsFactor = 3
	// opBytes is what each op takes in addition, while the lists of staged ops and writes grow. Ops
	// are counted only in a result of more than largeResult bytes.
	opBytes, largeResult = 640, 128 << 10
	// effectsCredit is admitted at once, so that few batches take the budget's lock.
	effectsCredit = 512 << 10

	// MaxShortageDelay limits the time between two tries of a call that lacks memory.
	MaxShortageDelay = 5 * time.Second
	minShortageDelay = 100 * time.Millisecond
)

// memory is a Runner's standing with the memory budget.
type memory struct {
	fetchCredit, fetchUntil int64 // bytes admitted for reads but not used, and their expiry in Scope.Steady

	credit      int64     // bytes that were admitted for effects and are not used yet
	first, last time.Time // of the current series of shortages
}

// IsShortage reports whether a call was abandoned for a lack of memory. Its messages have not failed.
func IsShortage(trap error) bool { return errors.Is(trap, membudget.ErrShortage) }

// admitEffects makes sure that there is memory to apply the result of a call.
func (r *Runner) admitEffects(c *Call, out []byte) error {
	need := effectsFactor * int64(len(out)+r.maps.Bytes())
	if len(out) > largeResult && c.Result.Open(out, c.NumGroups, c.Encoder.Counts()) == nil {
		for c.Result.Next() {
			need += opBytes * int64(c.Result.Ops())
		}
	}
	if need > r.memory.credit {
		more := max(need, effectsCredit)
		if err := r.config.Memory.Admit(r.Scope.Plan.Job.Namespace, more); err != nil {
			return err
		}
		r.memory.credit = more
	}
	r.memory.credit -= need
	return nil
}

// AdmitInput makes sure that there is memory to fetch, assemble and encode a message of so many bytes.
// LacksMemory is true for its errors.
func (r *Runner) AdmitInput(bytes int) error {
	return r.explain(r.config.Memory.Admit(r.Scope.Plan.Job.Namespace, fetchFactor*int64(bytes)))
}

// explain adds the job to a trap that the budget caused, and reports a shortage.
func (r *Runner) explain(trap error) error {
	if !IsShortage(trap) && !errors.Is(trap, membudget.ErrTooLarge) {
		return trap
	}
	trap = fmt.Errorf("job %s: %w", r.Scope.Job, trap)
	if m := &r.memory; IsShortage(trap) {
		if time.Since(m.last) > 2*MaxShortageDelay {
			m.first = time.Now()
		}
		m.last = time.Now()
		if r.config.Short != nil {
			r.config.Short(trap)
		}
	}
	return trap
}

// ShortageDelay returns the time after which to repeat a call that lacked memory. It grows while the
// shortage lasts.
func (r *Runner) ShortageDelay() time.Duration {
	return min(max(r.memory.last.Sub(r.memory.first), minShortageDelay), MaxShortageDelay)
}

// awaitMemory blocks the task for ShortageDelay.
func (r *Runner) awaitMemory() error {
	r.Scope.CPU.Release()
	r.Scope.Load.Clock.Pause(false)
	defer r.Scope.Load.Clock.Resume()
	backoff.Sleep(r.config.Attempt, r.ShortageDelay())
	return r.config.Attempt.Err()
}
