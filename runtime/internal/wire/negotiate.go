package wire

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// namedFeatures returns features, and one for each connector kind that is not built in.
func namedFeatures() []feature {
	all := slices.Clip(features)
	for _, kind := range functions.ConnectorKinds() {
		if !kind.BuiltIn() {
			all = append(all, feature{name: kind.Name, used: func(v *Version) bool {
				return slices.ContainsFunc(v.Job.Connectors(), func(c functions.Connector) bool { return c.Kind == kind.Name })
			}})
		}
	}
	return all
}

// SupportedFeatures returns the names of this release's features, except those of level 1.
func SupportedFeatures() (names []string) {
	for _, f := range namedFeatures() {
		names = append(names, f.name)
	}
	return names
}

// Features returns the names of the features that the version uses, except those of level 1.
func (v *Version) Features() []string { return required(namedFeatures(), v, nil) }

// NeedsLevelOne reports whether the version uses a feature of level 1.
func (v *Version) NeedsLevelOne() bool { return len(required(levelOne, v, nil)) > 0 }

// required returns the features in a list that are needed to run v from m, which may be nil.
func required(list []feature, v *Version, m *checkpoint.Manifest) (names []string) {
	for _, f := range list {
		if f.used != nil && f.used(v) || f.stored != nil && m != nil && f.stored(m) {
			names = append(names, f.name)
		}
	}
	return names
}

// cannotRun returns why the peer cannot run v from m, or "".
func (p *Peer) cannotRun(v *Version, m *checkpoint.Manifest) string {
	missing := slices.DeleteFunc(required(namedFeatures(), v, m), func(name string) bool { return name == featureStandby || slices.Contains(p.Features, name) })
	if p.Level < 1 {
		missing = append(missing, required(levelOne, v, m)...)
	}
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("the job uses %s, but taskmanager %s runs an older release of Weir; upgrade it", strings.Join(missing, ", "), p.Name)
}

// refuse returns the response of a peer that is too old for the job in a message, or nil if the
// message may be sent. The peer cannot refuse by itself, because it does not see what it lacks.
func (p *Peer) refuse(message Message) Message {
	switch m := message.(type) {
	case *Deploy:
		if cause := p.cannotRun(&m.Version, m.Manifest); cause != "" {
			return &Failed{Attempt: m.Attempt, Error: cause} // not fatal: the job runs after the upgrade
		}
	case *Prepare:
		if cause := p.cannotRun(&m.Version, nil); cause != "" {
			return &Prepared{Attempt: m.Attempt, ID: m.ID, Error: cause}
		}
	case *Call:
		if m.Watch != nil && !slices.Contains(p.Features, featureSubscriptions) {
			return refuseWatch(m)
		}
	case *Follow:
		if !slices.Contains(p.Features, featureStandby) { // it was downgraded after its offer
			return &Followed{Attempt: m.Attempt, ID: m.ID, Error: "it runs an older release of Weir"}
		}
	case *Warm:
		if cause := p.cannotRun(&m.Version, m.Manifest); cause != "" {
			return &Warmed{Attempt: m.Attempt, ID: m.ID, Error: cause}
		}
	}
	return nil
}
