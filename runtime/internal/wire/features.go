package wire

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

// featureLevel is the Peer.Features of this release. Releases ignore the fields of a job that they
// do not know, so a new field that changes a job's results needs a new level.
const featureLevel = 1

// NewFeature names a feature of the version that a release of feature level 0 would ignore, or
// returns "". Autoscaling is not one, because a job gives the same results without it.
func (v *Version) NewFeature() string {
	job := &v.Job
	switch {
	case v.Shadow != nil:
		return "a shadow deployment"
	case job.KafkaPrefix != "":
		return "a Kafka prefix"
	case len(job.After) > 0:
		return "upstream jobs"
	case len(job.Webhooks) > 0:
		return "webhooks"
	case len(job.Services)+len(job.Config)+len(job.HTTP.RequestHeaders) > 0:
		return "services, config or request headers"
	case slices.ContainsFunc(job.Egresses, func(e functions.Egress) bool { return e.Encoding != functions.Encoding{} }):
		return "egress formats"
	}
	for i := range job.Ingresses {
		if feature := newIngressFeature(&job.Ingresses[i]); feature != "" {
			return feature
		}
	}
	for i := range job.Modules {
		if feature := newModuleFeature(&job.Modules[i]); feature != "" {
			return feature
		}
	}
	return ""
}

func newIngressFeature(in *functions.Ingress) string {
	if !in.Kafka() {
		return "a file or Redis ingress"
	}
	for i := range in.Topics {
		if t := &in.Topics[i]; len(t.Steps) > 0 || t.Decoding != (functions.Decoding{}) {
			return "ingress formats, expressions or steps"
		}
	}
	return ""
}

func newModuleFeature(m *functions.Module) string {
	if m.Remote() {
		return "remote functions"
	}
	if m.Description == nil {
		return ""
	}
	for _, feature := range m.Description.Features {
		if feature != abi.FeatureValues { // its imports make an older release refuse the module
			return "the ABI feature " + feature
		}
	}
	if slices.ContainsFunc(m.Description.Functions, func(f functions.FunctionSpec) bool { return len(f.Handlers) > 0 || f.EventTime != nil }) {
		return "named handlers or event time"
	}
	return ""
}

// refuse returns the response of a peer that is too old for the job in a message, or nil if the
// message may be sent. The peer cannot refuse by itself, because it does not see what it lacks.
func (p *Peer) refuse(message Message) Message {
	if p.Features >= featureLevel {
		return nil
	}
	tooOld := func(feature string) string {
		return fmt.Sprintf("the job uses %s, but taskmanager %s runs an older release of Weir; upgrade it", feature, p.Name)
	}
	switch m := message.(type) {
	case *Deploy:
		feature := m.Version.NewFeature()
		if m.Manifest.EventTime != nil { // timers may remain from an earlier version
			feature = "event time"
		}
		if feature != "" {
			return &Failed{Attempt: m.Attempt, Error: tooOld(feature)} // not fatal: the job runs after the upgrade
		}
	case *Prepare:
		if feature := m.Version.NewFeature(); feature != "" {
			return &Prepared{Attempt: m.Attempt, ID: m.ID, Error: tooOld(feature)}
		}
	case *Warm:
		if feature := m.Version.NewFeature(); feature != "" {
			return &Warmed{Attempt: m.Attempt, ID: m.ID, Error: tooOld(feature)}
		}
	}
	return nil
}
