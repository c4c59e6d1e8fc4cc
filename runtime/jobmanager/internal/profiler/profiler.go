// Package profiler takes a profile of a job's guests on all of its TaskManagers.
package profiler

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// grace is how long TaskManagers keep sampling if the profile is not collected.
const grace = 30 * time.Second

// GuestProfile is the estimated time that a job's tasks spent in each call stack of their modules.
type GuestProfile struct {
	Seconds   float64             `json:"seconds"`
	Tasks     int                 `json:"tasks" doc:"Number of tasks that were sampled."`
	Functions []string            `json:"functions" doc:"Names as the modules have them. A name may appear more than once."`
	Stacks    []wire.ProfileStack `json:"stacks" doc:"Empty if no function ran."`
	Warnings  []string            `json:"warnings,omitempty"`
}

// Ask sends a query to each TaskManager of a job, and returns the responses that arrive in time.
type Ask func(context.Context, wire.Query) []*wire.Answer

// Run profiles a running job. An error says why that is not possible now.
func Run(ctx context.Context, job *functions.Job, d time.Duration, ask Ask) (GuestProfile, error) {
	remote := len(job.Endpoints())
	if !hasWASM(job) {
		return GuestProfile{}, errors.New("it has only remote functions, which run outside Weir; use the profiler of their language")
	}
	id := rand.Uint64()
	_, err := merge(ask(ctx, wire.Query{Profile: &wire.ProfileQuery{ID: id, Lease: d + grace}}))
	if err == nil {
		if !backoff.Sleep(ctx, d) {
			err = ctx.Err()
		}
	}
	// This also stops the TaskManagers that have started, if others refused or the client has left.
	answers := ask(context.WithoutCancel(ctx), wire.Query{Profile: &wire.ProfileQuery{ID: id}})
	if err != nil {
		return GuestProfile{}, err
	}
	p, err := merge(answers)
	if p.Seconds = d.Seconds(); p.Tasks < job.Parallelism {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the profile covers %d of %d tasks; the other TaskManagers run an older release or did not respond", p.Tasks, job.Parallelism))
	}
	if remote > 0 {
		p.Warnings = append(p.Warnings, "the profile omits remote functions, which run outside Weir")
	}
	return p, err
}

func hasWASM(job *functions.Job) bool {
	for i := range job.Modules {
		if !job.Modules[i].Remote() {
			return true
		}
	}
	return false
}

func merge(answers []*wire.Answer) (GuestProfile, error) {
	p := GuestProfile{Functions: []string{}, Stacks: []wire.ProfileStack{}}
	for _, a := range answers {
		if a.Profile == nil {
			continue
		}
		if a.Profile.Refusal != "" {
			return p, errors.New(a.Profile.Refusal)
		}
		for _, s := range a.Profile.Stacks {
			for i := range s.Frames {
				s.Frames[i] += len(p.Functions)
			}
			p.Stacks = append(p.Stacks, s)
		}
		p.Functions, p.Tasks = append(p.Functions, a.Profile.Functions...), p.Tasks+a.Profile.Tasks
	}
	switch {
	case len(answers) == 0:
		return p, errors.New("its tasks have stopped or did not respond; check weir jobs, and try again")
	case p.Tasks == 0:
		return p, errors.New("its TaskManagers run a release without profiling; upgrade them")
	}
	return p, nil
}
