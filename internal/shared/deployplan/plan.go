// Package deployplan describes what a switch to another version of a job changes. Deployments,
// rollbacks, promotions and restores all return a [Plan].
package deployplan

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/shared/offsetplan"
)

// DeploymentPlan is a switch from one version of a job to another. Its name is that of its schema in
// the OpenAPI document.
type DeploymentPlan struct {
	Version  int      `json:"version" doc:"Version that runs afterwards."`
	Previous int      `json:"previous" doc:"Version that is replaced, or 0 for a new job. A job that starts from a savepoint is compared with the savepoint's version."`
	Restarts bool     `json:"restarts" doc:"True if the job restarts from a checkpoint, and false if it is new or keeps running."`
	Changes  []Change `json:"changes"`
	Widens   []string `json:"widens,omitempty" doc:"Access that the new version allows and the previous one does not."`
	Checked  []string `json:"checked,omitempty" doc:"Checks that have passed."`
	Notes    []string `json:"notes,omitempty" doc:"Other effects of the switch."`
	Warnings []string `json:"warnings,omitempty" doc:"Warnings about correctness and stored data. They can quote keys and values, so they are not kept with the version."`
	Losses   []Loss   `json:"losses,omitempty" doc:"Stored values and pending messages that the new version would lose. Like warnings, they are not kept with the version."`
	Omitted  int      `json:"omitted,omitempty" doc:"In the plan that is kept with a version, the number of warnings and other entries that were left out."`

	Offsets []offsetplan.Row `json:"offsets,omitempty" doc:"In a move to another Kafka cluster, the old and the new position of each partition."`

	Artifacts []PlannedArtifact `json:"artifacts,omitempty" doc:"The new version's modules from OCI registries. They are not kept with the plan, because the version names them."`

	Conversions []string `json:"conversions,omitempty" doc:"Up to 3 stored values of each migration, before and after it. They are not kept with the version."`

	StayingRuns     int      `json:"stayingRuns,omitempty" doc:"Estimated number of unfinished workflow runs that stay on earlier code."`
	StayingExamples []string `json:"stayingExamples,omitempty" doc:"Up to 5 of those runs that stay because the new version cannot replay them, each with the cause. They are not kept with the version."`
}

// Plan is the short name of DeploymentPlan.
type Plan = DeploymentPlan

// PlannedArtifact is a module from a registry.
type PlannedArtifact struct {
	Reference string `json:"reference" doc:"The oci:// reference, with the digest of the manifest."`
	Digest    string `json:"digest" doc:"Digest of the module."`
}

// PlannedChange is a part of a job that is added or removed, or one setting that differs.
type PlannedChange struct {
	Action  string `json:"action" enum:"added,changed,removed"`
	Kind    string `json:"kind" enum:"module,function,handler,state,ingress,schedule,webhook,egress,service,setting"`
	Name    string `json:"name" doc:"Name of the part. For a setting of the job, its path in the job's JSON."`
	Setting string `json:"setting,omitempty" doc:"For a changed part, the path of the setting within it."`
	From    string `json:"from,omitempty" doc:"Previous value, shortened if it is long."`
	To      string `json:"to,omitempty" doc:"New value, shortened if it is long."`
	Hidden  bool   `json:"hidden,omitempty" doc:"True if the values are left out, because the setting could hold a credential."`
}

// Change is the short name of PlannedChange.
type Change = PlannedChange

// The actions of a Change.
const (
	Added   = "added"
	Changed = "changed"
	Removed = "removed"
)

// New compares two versions of a job. current is nil for a new job.
func New(current, next *functions.Job) Plan {
	p := Plan{Changes: compare(current, next)}
	for _, m := range next.Modules {
		if ociref.Is(m.File) {
			p.Artifacts = append(p.Artifacts, PlannedArtifact{m.File, m.Digest})
		}
	}
	if current != nil {
		p.Warnings, p.Widens, p.Notes = changedKeys(current, next), widened(current, next), append(changedRules(current, next), changedTypes(current, next)...)
	}
	return p
}

// AllWarnings returns the warnings about access, followed by the others.
func (p *Plan) AllWarnings() []string { return slices.Concat(p.Widens, p.Warnings) }

// Limits of a stored plan. A job's record holds one for each retained version, and is written whole.
const (
	maxStoredChanges = 100
	maxNameBytes     = 200
	maxStoredLines   = 20  // of each list of sentences
	maxLineBytes     = 500 // of a sentence
)

// Stored returns the copy that is kept with a version. It has no Warnings, Losses or Conversions,
// because an erasure would not reach the keys and values that they quote.
func (p *Plan) Stored() *Plan {
	s := *p
	s.Losses, s.Conversions, s.Artifacts = nil, nil, nil
	s.Changes = slices.Clone(p.Changes[:min(len(p.Changes), maxStoredChanges)])
	for i := range s.Changes {
		c := &s.Changes[i]
		c.Name, c.Setting = shorten(c.Name, maxNameBytes), shorten(c.Setting, maxNameBytes)
	}
	s.Warnings, s.Omitted = nil, len(p.Warnings)+len(p.Changes)-len(s.Changes)
	s.StayingExamples, s.Offsets = nil, slices.Clone(p.Offsets[:min(len(p.Offsets), maxStoredLines)])
	s.Omitted += len(p.Offsets) - len(s.Offsets)
	for _, list := range []*[]string{&s.Widens, &s.Checked, &s.Notes} {
		var kept []string
		for _, line := range (*list)[:min(len(*list), maxStoredLines)] {
			kept = append(kept, shorten(line, maxLineBytes))
		}
		s.Omitted += len(*list) - len(kept)
		*list = kept
	}
	return &s
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// Refusal is the error for a version that was planned and then refused.
type Refusal struct {
	Err  error
	Plan *Plan
}

func (r *Refusal) Error() string { return r.Err.Error() }

// Unwrap returns the cause of the refusal.
func (r *Refusal) Unwrap() error { return r.Err }
