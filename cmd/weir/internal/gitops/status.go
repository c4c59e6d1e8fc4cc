package gitops

import (
	"fmt"
	"slices"
	"time"
)

// reason is that of the Ready condition. docs/gitops.md describes each.
type reason string

const (
	running  reason = "Running"
	finished reason = "Finished"
	stopped  reason = "Stopped"
	paused   reason = "Paused"
	applied  reason = "Applied"

	progressing reason = "Progressing"
	retrying    reason = "Retrying"

	refused    reason = "Refused"
	stalled    reason = "Stalled"
	differs    reason = "Differs"
	invalid    reason = "Invalid"
	notGranted reason = "NotGranted"
	notOwned   reason = "NotOwned"
	jobMissing reason = "JobMissing"
	restored   reason = "Restored"
)

func (r reason) ready() bool {
	return slices.Contains([]reason{running, finished, stopped, paused, applied}, r)
}

func (r reason) pending() bool { return r == progressing || r == retrying }

// maxMessage limits the characters of a condition's message.
const maxMessage = 8000

// outcome is the result of a pass. The zero value leaves the status as it is.
type outcome struct {
	reason  reason
	message string
}

func (r reason) because(format string, args ...any) outcome {
	return outcome{r, fmt.Sprintf("%.*s", maxMessage, fmt.Sprintf(format, args...))}
}

type status struct {
	ObservedGeneration int64       `json:"observedGeneration"`
	Job                string      `json:"job,omitempty"`    // NAME@NAMESPACE
	JobUID             string      `json:"jobUID,omitempty"` // set once the resource has had a job
	Version            int         `json:"version,omitempty"`
	Release            string      `json:"release,omitempty"`     // the deployment that is due
	Replaces           string      `json:"replaces,omitempty"`    // a hash of the job's version and stops when that was first attempted
	Refusal            string      `json:"refusal,omitempty"`     // a hash of all that could change the answer
	WaitingSince       time.Time   `json:"waitingSince,omitzero"` // for a dependency; see await
	Conditions         []condition `json:"conditions,omitempty"`
}

type condition struct {
	Type               string `json:"type"`
	Status             string `json:"status"`
	Reason             reason `json:"reason"`
	Message            string `json:"message"`
	ObservedGeneration int64  `json:"observedGeneration"`
	LastTransitionTime string `json:"lastTransitionTime,omitempty"`
}

// ready returns the Ready condition, or the zero value.
func (s *status) ready() condition {
	if at := slices.IndexFunc(s.Conditions, func(c condition) bool { return c.Type == "Ready" }); at >= 0 {
		return s.Conditions[at]
	}
	return condition{}
}

// reported returns the outcome in the status, if that is about the current spec.
func (o *resource) reported() outcome {
	if o.Status.ObservedGeneration != o.Metadata.Generation {
		return outcome{}
	}
	return outcome{o.Status.ready().Reason, o.Status.ready().Message}
}

// with returns the status for an outcome. Flux reads the conditions Reconciling and Stalled.
func (s status) with(result outcome, generation int64) status {
	ready := condition{"Ready", "False", result.reason, result.message, generation, time.Now().UTC().Format(time.RFC3339)}
	if result.reason.ready() {
		ready.Status = "True"
	}
	if old := s.ready(); old.Status == ready.Status {
		ready.LastTransitionTime = old.LastTransitionTime
	}
	s.ObservedGeneration, s.Conditions = generation, []condition{ready}
	if other := ready; !result.reason.ready() {
		other.Type, other.Status = "Stalled", "True"
		if result.reason.pending() {
			other.Type = "Reconciling"
		}
		s.Conditions = append(s.Conditions, other)
	}
	if result.reason != refused {
		s.Refusal = ""
	}
	return s
}
