package workflows

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// maxAcceptedPairs limits those of a job, because every manifest has them.
const maxAcceptedPairs = 1000

// Acceptance declares that each ignored field of a workflow's values is unrelated to each defaulted one.
type Acceptance struct {
	Ignored   []string `json:"ignored" minItems:"1" maxItems:"1000" doc:"Paths of fields that runs ignore, such as $.note."`
	Defaulted []string `json:"defaulted" minItems:"1" maxItems:"1000" doc:"Paths of fields that runs default, because a value lacks them."`
	Revoke    bool     `json:"revoke,omitempty" doc:"Check these pairs again."`
}

// AcceptedFields is the result of an Acceptance.
type AcceptedFields struct {
	Changed int `json:"changed" doc:"Number of pairs that were added or revoked."`
	ResumedRuns
}

// Accept commits an Acceptance for all present and future runs of a workflow, and resumes those that
// have paused before a value. It can be repeated.
func (s *Service) Accept(ctx context.Context, job string, workflow functions.TypeName, a Acceptance) (done AcceptedFields, _ error) {
	if err := a.check(); err != nil {
		return done, err
	}
	h, err := s.find(job)
	if err != nil {
		return done, err
	}
	if err := checkDeployed(h, workflow); err != nil {
		return done, err
	}
	pairs := runcode.Misread{Workflow: workflow, Ignored: a.Ignored, Defaulted: a.Defaulted}.Pairs()
	verb := "accepted"
	if a.Revoke {
		verb = "revoked"
	}
	detail := fmt.Sprintf("%s for %s: ignoring %.200s while defaulting %.200s", verb, workflow, strings.Join(a.Ignored, ", "), strings.Join(a.Defaulted, ", "))
	changed := make(chan int, 1)
	err = h.RewriteAndWait(ctx, master.Rewrite{Detail: detail, Apply: func(_ context.Context, e *rewrite.Edit) error {
		all := slices.DeleteFunc(append([]checkpoint.FieldPair{}, e.Manifest.Accepted...), func(p checkpoint.FieldPair) bool { return slices.Contains(pairs, p) })
		for _, pair := range pairs {
			if !a.Revoke && !slices.Contains(all, pair) {
				all = append(all, pair)
			}
		}
		if len(all) > maxAcceptedPairs {
			return tooManyPairs()
		}
		changed <- max(len(all)-len(e.Manifest.Accepted), len(e.Manifest.Accepted)-len(all))
		facts.Edit(e.Manifest, facts.Edited{Accepted: all})
		return nil
	}})
	if err != nil {
		return done, err
	}
	done.Changed = <-changed
	if a.Revoke {
		return done, nil
	}
	if done.ResumedRuns, err = s.resumeAll(ctx, job, workflow, runcode.PausedByMisread); err != nil {
		return done, fmt.Errorf("the fields are accepted, but some runs are still paused; repeat the command: %w", err)
	}
	return done, nil
}

func (a *Acceptance) check() error {
	if len(a.Ignored)*len(a.Defaulted) > maxAcceptedPairs {
		return tooManyPairs()
	}
	for _, path := range slices.Concat(a.Ignored, a.Defaulted) {
		if !shape.IsPath(path) {
			return status.Error(status.Malformed, "bad-field", "invalid field", fmt.Sprintf(
				"%.200q is not the path of a field; write it as the run's error does, in single quotes, such as '$.items[].price'", path))
		}
	}
	return nil
}

func tooManyPairs() error {
	return status.Error(status.Malformed, "bad-field", "too many accepted fields", fmt.Sprintf(
		"a job can have %d accepted pairs of fields; remove some with weir workflows accept --revoke", maxAcceptedPairs))
}
