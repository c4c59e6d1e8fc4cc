package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// Function is one function type of a job.
type Function struct {
	Name      functions.TypeName
	NameBytes []byte
	FullName  string
	Module    int    // index into Plan.Modules; -1 if only earlier versions have the function
	Index     uint16 // position in the module's description

	States    []uint16              // IDs of the value states in declaration order, then of the aggregates
	Inline    int                   // number of value states, which are sent with each batch
	Reads     []uint16              // the States to read before a call; aggregates only to renew their TTL
	Lifetimes Lifetimes             // parallel to States
	Specs     []functions.StateSpec // parallel to States, followed by Maps

	Maps             []Collection // maps and lists
	Collections      []Collection // maps, lists and aggregates in declaration order
	HasOperatorLists bool
	MigratesEntries  bool // a collection has a Source

	Windows     *functions.Windows // nil unless it is a window function
	WindowState int                // index of the accumulator in States
	Edition     abi.Edition        // of its module
	Writer      uint64             // the runcode.Writer of its module; 0 if it is remote, and its code is unknown

	History       *History            // nil unless it has history
	RemoteHistory map[string]*History // instead of History, by the name of a remote function

	Retry      functions.Retry
	DeadLetter string
	handlers   []functions.HandlerSpec
	migrates   bool // accepts messages of KindMigrate

	EventTime *functions.EventTimeSpec // nil unless the function has a watermark
	Order     *functions.OrderSpec     // nil unless it receives its messages in event-time order
	Forwards  bool                     // it is stateless and not ordered
	Step      bool

	Workflow *functions.WorkflowSpec // nil unless it is a workflow in this version
	Ordered  bool                    // its module has abi.FeatureOrderedWorkflows
	HasRuns  bool                    // it is or was a workflow
	RunState uint16                  // the state of its runs
	Code     uint64                  // the runcode.ID of the workflow
	Mark     uint64                  // Code if its module keeps code, and 0 otherwise
	Keeps    bool                    // its runs keep their code; see workflow.Config
}

// Collection is a state that a guest accesses through host calls: a map, a list or an aggregate.
type Collection struct {
	State     uint16
	List      bool
	Aggregate string // the aggregate's type; empty for maps and lists
	At        int    // position among the function's aggregates
	Source    int    // 1 + the index in Collections of the form that migrates to this one; 0 if none
	Lifetime         // of map and list entries
}

// EarlierForms returns the collections whose entries migrate to c, newest first.
func (f *Function) EarlierForms(c *Collection) (forms []*Collection) {
	for c.Source != 0 {
		c = &f.Collections[c.Source-1]
		forms = append(forms, c)
	}
	return forms
}

// sourceOf returns Collection.Source for a state of a function.
func sourceOf(spec *functions.FunctionSpec, name string) int {
	n := 0
	for _, s := range spec.States {
		if _, _, mapped := s.Map(); mapped || functions.Aggregated(s.Type) {
			n++
		}
		if s.Into == name {
			return n
		}
	}
	return 0
}

// NoModule returns the failure cause of a message whose function was removed while it waited.
func (f *Function) NoModule() string {
	return "no module in the job's current version has the function " + f.Name.String()
}

// Rejects returns why a message, which may predate this version, cannot run. It returns "" if it
// can.
func (f *Function) Rejects(m *functions.Message) string {
	switch {
	case f.Module < 0:
		return f.NoModule()
	case f.Step:
		return "a step cannot receive messages; send them to a function"
	case m.Kind == functions.KindMigrate && !f.migrates: // the module might treat it as a call
		return "the job's current version has no migration for this function"
	case f.HasRuns && f.Workflow == nil && held.ForRun(m):
		return "the function is no longer a workflow"
	case m.Kind != functions.KindIngress && len(m.Ext) > 0:
		return f.rejectsHandler(m.Ext)
	}
	return ""
}

// Migrates reports whether the function migrates states before each invocation.
func (f *Function) Migrates() bool { return f.migrates }

// linkRuns finds the states of workflows, including those that only earlier versions have.
func (p *Plan) linkRuns(dictionary *functions.Dictionary) {
	for id, state := range dictionary.States {
		if state.State == functions.WorkflowState {
			f := &p.Functions[p.IDs[state.Function.String()]]
			f.HasRuns, f.RunState, p.HasWorkflows = true, uint16(id), true
			p.Expiring = append(p.Expiring, f.RunState, f.RunState|functions.MapEntries)
			if f.Workflow != nil {
				f.Code = runcode.ID(f.Name, p.Job.Modules[f.Module].Digest)
			}
			if f.Edition.KeepsCode() {
				f.Mark, f.Keeps = f.Code, rules.RunsKeepCode.In(p.Job)
			}
		}
	}
}

func (p *Plan) linkModule(i int, module *functions.Module, dictionary *functions.Dictionary) error {
	if module.Description == nil {
		return fmt.Errorf("module %s has no description", module.File)
	}
	p.Program = strconv.FormatUint(functions.Hash([]byte(p.Program+module.Digest)), 16)
	// Settings and IDs are read like a map.
	p.HasCollections = p.HasCollections || len(module.Description.Config) > 0 || slices.Contains(module.Description.Features, abi.FeatureIDs)
	for index, spec := range module.Description.Functions {
		id, known := dictionary.FunctionID(spec.Type)
		if !known {
			return fmt.Errorf("function %s is not in the job's dictionary", spec.Type)
		}
		f := &p.Functions[id]
		f.Module, f.Index, f.migrates, f.Retry, f.DeadLetter = i, uint16(index), len(spec.Moves) > 0, retryOf(module, spec.Type), module.DeadLetter
		f.handlers, f.Edition = spec.Handlers, module.Edition()
		if !module.Remote() {
			f.Writer = runcode.Writer(module.Digest)
		}
		f.EventTime, f.Step, f.Workflow = spec.EventTime, spec.Step, spec.Workflow
		f.Order = spec.EventTime.Order()
		f.Forwards, p.HasOrdered = len(spec.States) == 0 && spec.Workflow == nil && f.Order == nil, p.HasOrdered || f.Order != nil
		f.Ordered = slices.Contains(module.Description.Features, abi.FeatureOrderedWorkflows)
		var aggregates, maps []functions.StateSpec
		var ids []uint16
		for _, state := range spec.States {
			stateID, known := dictionary.StateID(state.Owner(spec.Type), state.Name)
			if !known {
				return fmt.Errorf("state %q of %s is not in the job's dictionary", state.Name, spec.Type)
			}
			if state.Expires != nil {
				p.Expiring, p.HasTTL = append(p.Expiring, stateID, stateID|functions.MapEntries), true
			}
			if state.Shared() {
				p.shared = append(p.shared, stateID)
				f.HasOperatorLists = f.HasOperatorLists || !state.Broadcast()
			}
			if functions.Aggregated(state.Type) {
				f.Collections = append(f.Collections, Collection{State: stateID, Aggregate: state.Type, At: len(ids)})
				ids, aggregates = append(ids, stateID), append(aggregates, state)
				continue
			}
			if key, _, ok := state.Map(); ok {
				m := Collection{State: stateID, List: key == functions.List, Source: sourceOf(&spec, state.Name), Lifetime: lifetimeOf(state.Expires)}
				f.MigratesEntries = f.MigratesEntries || m.Source != 0
				f.Collections, f.Maps, maps = append(f.Collections, m), append(f.Maps, m), append(maps, state)
				continue
			}
			if state.Windows != nil {
				if err := window.Validate(state.Windows); err != nil { // a later release may know more zones
					return fmt.Errorf("function %s: %w", spec.Type, err)
				}
				f.Windows, f.WindowState, p.HasWindows = state.Windows, len(f.States), true
				p.WindowFunctions++
			}
			f.States = append(f.States, stateID)
			f.Specs = append(f.Specs, state)
		}
		f.Inline = len(f.States)
		f.States, f.Specs = append(f.States, ids...), append(f.Specs, aggregates...)
		f.Lifetimes, f.Reads = lifetimesOf(f.Specs), f.States[:f.Inline]
		if f.Lifetimes != nil && f.Lifetimes[f.Inline:].renewed() {
			f.Reads = f.States
		}
		f.Specs = append(f.Specs, maps...)
		p.HasCollections, p.HasOperatorLists = p.HasCollections || len(f.Collections) > 0, p.HasOperatorLists || f.HasOperatorLists
		p.Renews = p.Renews || f.Lifetimes.renewed()
	}
	return nil
}

// retryOf returns the retry policy of a module's function.
func retryOf(module *functions.Module, function functions.TypeName) functions.Retry {
	r, overridden := module.Overrides[function.String()]
	if !overridden {
		r = module.Retry
	}
	if r.Backoff == 0 && module.Edition().RetriesAtOnce() {
		r.MaxBackoff = time.Millisecond // the shortest wait
	}
	r.Backoff = cmp.Or(r.Backoff, r.MaxBackoff)
	return r
}
