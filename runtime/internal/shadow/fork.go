// Package shadow defines what the JobManager and the TaskManagers share about shadow deployments.
//
// A shadow is two forks of one savepoint: the baseline runs the live version, and the candidate runs
// the new one. Each fork is a bounded job that runs to the same Target, and keeps a Digest of its
// output in keyed state instead of sending it. A diff of their final checkpoints therefore compares
// state and output at equal offsets, which the live job's unaligned checkpoints could not provide.
package shadow

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
)

// These suffixes turn a job's name into those of its forks. Users cannot put "~" in a name.
const (
	Baseline  = "~baseline"
	Candidate = "~shadow"
)

// BackendPrefix starts the state backend of a fork. A release without shadows would publish the
// fork's output, but it does not know this backend, so it refuses to run the tasks.
const BackendPrefix = "shadow-"

// LiveName returns the job or namespace that a fork or its tenant belongs to. Other names are
// returned unchanged.
func LiveName(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, Candidate), Baseline)
}

// IsFork reports whether a job name or a tenant belongs to a shadow.
func IsFork(name string) bool { return LiveName(name) != name }

// Tenant returns the quota account of a job. The forks in a namespace have their own, with the
// namespace's limits, so that they never throttle a live job.
func Tenant(job *functions.Job) string {
	if IsFork(job.Name) {
		return job.Namespace + Candidate
	}
	return job.Namespace
}

// Fork returns a copy of job that has only replayable ingresses, and no setting that changes anything
// outside Weir. Its tasks replace the egresses.
func Fork(job *functions.Job, suffix string, parallelism int) *functions.Job {
	fork := *job
	fork.Name, fork.Parallelism = job.Name+suffix, parallelism
	fork.Standby = 0
	fork.Schedules, fork.Webhooks, fork.After, fork.Autoscale = nil, nil, nil, nil
	fork.HTTP.CallsDisabled = true // for the calls that are pending in the savepoint
	fork.Checkpoints = functions.Checkpoints{Retain: 1}
	fork.Restart = functions.Restart{Strategy: "fixed-delay", Delay: time.Second, Attempts: 3}
	fork.State.Backend = BackendPrefix + job.State.Kind()
	if job.State.Kind() == functions.RedisState { // copies could fill the live job's server
		fork.State.Backend = BackendPrefix + functions.DiskState
	}
	fork.Modules, fork.Egresses, fork.Ingresses = slices.Clone(job.Modules), slices.Clone(job.Egresses), nil
	for i := range fork.Modules {
		fork.Modules[i].DeadLetter = ""
	}
	for i := range fork.Egresses {
		e := &fork.Egresses[i]
		if e.Create = 0; e.Registry != nil { // an encoder may register its schema
			e.Encoding = functions.Encoding{Format: functions.FormatJSON}
		}
	}
	for _, in := range job.Ingresses {
		if in.Replayable() {
			fork.Ingresses = append(fork.Ingresses, forkIngress(in))
		}
	}
	fork.InputsAfter, fork.HTTP.After = orderAmong(fork.Ingresses, job.InputsAfter), nil
	return &fork
}

// orderAmong returns the part of Job.InputsAfter that names only the given ingresses.
func orderAmong(ingresses []functions.Ingress, after map[string][]string) map[string][]string {
	kept := map[string][]string{}
	for i := range ingresses {
		id := ingresses[i].ID
		for _, name := range after[id] {
			if slices.ContainsFunc(ingresses, func(in functions.Ingress) bool { return in.ID == name }) {
				kept[id] = append(kept[id], name)
			}
		}
	}
	return kept
}

func forkIngress(in functions.Ingress) functions.Ingress {
	in.Group, in.Invalid.DeadLetter = "", ""
	in.Start, in.Bounded = functions.Start{Type: "earliest"}, &functions.Bound{Type: "latest"} // Target.Bound overrides both
	in.Watermark.MaxDrift = 0                                                                  // the watermark waits for the end of the input
	in.Topics = slices.Clone(in.Topics)
	for i := range in.Topics {
		in.Topics[i].Create = 0
	}
	return in
}

// Check returns an error if next cannot run as a shadow of live.
func Check(live, next *functions.Job) error {
	before, after := replayableInputs(live), replayableInputs(next)
	switch {
	case len(live.Endpoints())+len(next.Endpoints()) > 0:
		return errors.New("the job has remote functions, and calling them could have outside effects")
	case len(before) == 0:
		return errors.New("the job has no Kafka ingress, and a shadow reads no other input")
	case live.Namespace != next.Namespace:
		return fmt.Errorf("the job is in namespace %s, but the new version is in %s", live.Namespace, next.Namespace)
	case !slices.Equal(before, after):
		return fmt.Errorf("both versions must read the same Kafka input, but the job reads [%s] and the new version reads [%s]",
			strings.Join(before, ", "), strings.Join(after, ", "))
	}
	return nil
}

func replayableInputs(job *functions.Job) (inputs []string) {
	for _, in := range job.Ingresses {
		place := in.Cluster.Address
		if s := in.Settings; s != nil {
			place = fmt.Sprint(s.Kind, " ", s.Values)
		}
		for _, t := range in.Topics {
			if in.Replayable() {
				inputs = append(inputs, fmt.Sprintf("%s%s at %s by ingress %s", t.Topic, t.Pattern, place, in.ID))
			}
		}
	}
	slices.Sort(inputs)
	return inputs
}

// Omitted lists the inputs of job that its fork does not get.
func Omitted(job *functions.Job) []string {
	omitted := []string{"HTTP invocations"}
	for _, in := range job.Ingresses {
		if !in.Replayable() {
			omitted = append(omitted, "ingress "+in.ID)
		}
	}
	for _, s := range job.Schedules {
		omitted = append(omitted, "schedule "+s.ID)
	}
	for _, w := range job.Webhooks {
		omitted = append(omitted, "webhook "+w.ID)
	}
	for _, s := range job.Services {
		omitted = append(omitted, "responses of service "+s.ID)
	}
	return omitted
}
