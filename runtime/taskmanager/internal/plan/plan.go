// Package plan resolves one version of a job into the form that tasks execute: loaded modules, and
// functions, states and egresses addressed by index instead of by name.
package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Invoker runs batches on one instance of a module. It is used by one goroutine.
type Invoker interface {
	// Call passes a batch (see sdk/abi) to the guest and returns its result, which is valid until
	// the next Call or Close. now (Unix milliseconds) and seed feed the guest's clock and random
	// source. Call must not modify in. After an error, the instance is discarded.
	Call(in []byte, now int64, seed uint64) ([]byte, error)
	// Close frees the instance.
	Close()
}

// Module is a compiled module from which instances are created.
type Module interface {
	// NewInvoker creates an instance. log receives the guest's output and must not block.
	NewInvoker(log func(level int, text []byte)) (Invoker, error)
	// Close releases the module after all its instances have been closed.
	Close()
}

// Plan is a linked version of a job. It is immutable once tasks use it.
type Plan struct {
	UID               string // of the job
	Version           int
	Program           string // a hash of the WASM modules
	Job               *functions.Job
	Modules           []Module
	Functions         []Function // indexed by dictionary ID
	States            int        // number of state IDs in the dictionary
	IDs               map[string]uint16
	Egresses          map[string]*Egress
	Clusters          []*Cluster
	DeadLetterCluster int
	Expiring          []uint16 // states with a TTL, and the entries of such maps and lists
	HasTTL            bool     // see loading.HasTTL
	Renews            bool     // some state's TTL restarts when it is used
	HasCollections    bool     // some function has a Collection
	shared            []uint16 // broadcast states and operator lists
	HasOperatorLists  bool
	HasWindows        bool
	WindowFunctions   int
	HasWorkflows      bool // in this version or an earlier one
	HasOrdered        bool // some function has an Order
	TimesRuns         bool // it logs the times of their events; see rules.RunsReplayTheirClock
	Batches           bool // see rules.BatchesSteadyInput
	HasRemoteIDs      bool // an endpoint gets the IDs of its messages
	HasHistory        bool // some function has a History
	HasRemote         bool // the job has endpoints
	DroppedFields     []functions.DroppedField

	Settings map[string]string // the job's config and its resolved secrets

	Code      runcode.List           // that workflow runs may be on
	Accepted  []checkpoint.FieldPair // see checkpoint.Manifest
	withdraws []string               // see wire.Version

	EventTime []Stage // the event-time functions, upstream first

	Shadow *shadow.Target // nil unless the job is a fork of a shadow
}

// ErrFatal marks an error that a restart cannot fix. The job fails whatever its restart strategy.
var ErrFatal = errors.New("unrecoverable error")

// Fatal wraps err in ErrFatal.
func Fatal(err error) error { return fmt.Errorf("%w: %w", ErrFatal, err) }

// Loader loads a compiled module.
type Loader = func(context.Context, *functions.Module) (Module, error)

// Link loads the modules of a version of the job with the given UID and resolves its names. The
// caller must close the returned plan even if there is an error.
func Link(ctx context.Context, uid string, v *wire.Version, load Loader) (*Plan, error) {
	p := &Plan{UID: uid, Version: v.Number, Job: &v.Job, Shadow: v.Shadow, withdraws: v.Withdraws, IDs: map[string]uint16{}, Egresses: map[string]*Egress{}, DeadLetterCluster: -1}
	p.Batches = rules.BatchesSteadyInput.In(&v.Job) && !v.Job.Checkpoints.LowLatency && v.Shadow == nil
	for id, name := range v.Dictionary.Functions {
		p.Functions = append(p.Functions, Function{Name: name, NameBytes: []byte(name.String()), FullName: name.String(), Module: -1})
		p.IDs[name.String()] = uint16(id)
	}
	p.linkEgresses(&v.Job)
	for _, c := range p.Clusters {
		c.lanePrefix = v.Job.KafkaPrefix + "weir-" + uid + "-" + c.Key + "-"
	}
	for i := range v.Job.Modules {
		if v.Job.Modules[i].Remote() {
			if err := p.linkRemote(i, &v.Dictionary); err != nil {
				return p, err
			}
			continue
		}
		module, err := load(turns.For(ctx, v.Job.Namespace), &v.Job.Modules[i])
		if err != nil {
			return p, fmt.Errorf("load module %s: %w", v.Job.Modules[i].File, err)
		}
		p.Modules = append(p.Modules, module)
		if err := p.linkModule(i, &v.Job.Modules[i], &v.Dictionary); err != nil {
			return p, err
		}
	}
	for i := range p.Functions {
		if p.Functions[i].Module < 0 {
			p.Functions[i].DeadLetter = p.DefaultDeadLetter()
		}
	}
	p.linkRuns(&v.Dictionary)
	p.TimesRuns = p.HasWorkflows && v.Job.RestorePoints.KeepInput && v.Shadow == nil && rules.RunsReplayTheirClock.In(&v.Job)
	p.States, p.DroppedFields = len(v.Dictionary.States), v.Dictionary.DroppedFields
	p.linkEventTime()
	p.linkHistory(&v.Dictionary)
	return p, nil
}

// Close releases the modules.
func (p *Plan) Close() {
	for _, module := range p.Modules {
		module.Close()
	}
}

// Shared reports whether keys share a state, which is true of broadcast state and operator lists.
func (p *Plan) Shared(state uint16) bool { return slices.Contains(p.shared, state) }

// HasShared reports whether the job has a broadcast state or an operator list.
func (p *Plan) HasShared() bool { return len(p.shared) > 0 }

// HandOver checks that a running attempt can switch from p to next at a barrier, and gives next the
// open egresses and the code of runs.
func (p *Plan) HandOver(next *Plan) error {
	if len(next.Functions) < len(p.Functions) {
		return errors.New("a version with fewer functions requires a restart")
	}
	if len(next.Clusters) != len(p.Clusters) {
		return errors.New("a version with different destinations requires a restart")
	}
	for i := range p.Clusters {
		if p.Clusters[i].Key != next.Clusters[i].Key {
			return errors.New("a version with different destinations requires a restart")
		}
		next.Clusters[i] = p.Clusters[i]
	}
	for id, e := range p.Egresses {
		if successor := next.Egresses[id]; successor != nil {
			successor.Encoder, successor.Cluster, successor.Shared = e.Encoder, e.Cluster, e.Shared
		}
	}
	next.Code = p.Code.Deploy(p.Job, next.Job, next.withdraws...)
	next.Accepted = p.Accepted
	return nil
}
