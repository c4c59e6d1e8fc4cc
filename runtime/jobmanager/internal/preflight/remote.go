package preflight

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/stored"
)

// service is a function of a described endpoint. The JobManager cannot run its code, so its schemas
// stand in for a module: they give the type of a sample, and the echo of each value.
type service struct {
	*functions.RemoteFunction
	types *functions.EndpointTypes
}

// checkedFunctions is functionsOf with the functions of described endpoints. Each gets a module whose
// digest is the hash of its types.
func checkedFunctions(job *functions.Job) map[functions.TypeName]*function {
	all := functionsOf(job)
	for e, f := range job.DescribedFunctions {
		module := &functions.Module{File: e.Functions.String(), Digest: e.Types.Hash, Description: &functions.Description{EchoesChecks: true}}
		all[f.Type] = &function{FunctionSpec: e.Types.Spec(f), module: module, service: &service{f, e.Types}}
	}
	return all
}

// described is false if f is nil.
func (f *function) described() bool { return f != nil && f.service != nil }

// undescribed reports whether only a job's remote service knows a function's types.
func undescribed(job *functions.Job, t functions.TypeName) bool {
	e := job.EndpointFor(t)
	return e != nil && !e.Described()
}

// value returns the declaration of a state, which is empty if there is none.
func (s *service) value(name string) functions.RemoteValue {
	for _, v := range slices.Concat(s.States, s.types.States) {
		if v.Name == name {
			return v
		}
	}
	return functions.RemoteValue{}
}

// removedValues returns a sample for each state of a described function that the next version lacks.
func removedValues(c *Change) (samples []*sample) {
	next := checkedFunctions(c.Next)
	for _, f := range sortedFunctions(c.Current) {
		// removedStates covers the removal of a namespace's last endpoint.
		if !f.described() || next[f.Type.AnyName()] == nil || undescribed(c.Next, f.Type) {
			continue
		}
		for i, state := range f.States {
			if after := next[f.Type]; !after.described() {
				samples = append(samples, &sample{function: f, state: &f.States[i], gone: "removes the function from its service"})
			} else if after.service.value(state.Name).Name == "" {
				samples = append(samples, &sample{function: f, state: &f.States[i], gone: "removes the state"})
			}
		}
	}
	return samples
}

// valuesID returns the ID of the entries that hold the values of a sample's state.
func (s *sample) valuesID(d *functions.Dictionary) (id uint16, known bool) {
	if s.function.described() {
		return d.StateID(s.function.Type.AnyName(), functions.RemoteState)
	}
	return stored.ValuesID(d, s.function.Type, s.state)
}

// addPacked offers the sample's value in an entry, which has all values of any one remote address.
func (s *sample) addPacked(e *stored.Entry) {
	name, key := functions.SplitRemoteKey(e.Owner)
	var values statefun.Values
	if string(name) != s.function.Type.Name || values.Decode(e.Value, time.Now().UnixMilli()) != nil {
		return
	}
	if i := values.Index([]byte(s.state.Name)); i >= 0 {
		s.add(keyedValue{key: key, value: values[i].Bytes, valueType: values[i].Type})
	}
}

// decoder reads a state or an input of a service as its SDK does, but without the service's validators.
type decoder struct {
	shape                 *shape.Shape // nil for bytes
	storedType            string       // of a state
	text, optional, empty bool         // see functions.RemoteHandler
}

// decoder returns that of a sample of a described function.
func (s *sample) decoder() *decoder {
	if s.decodes != nil {
		return s.decodes
	}
	d, service := new(decoder), s.function.service
	var schema []byte
	if s.state != nil {
		v := service.value(s.state.Name)
		schema, d.storedType, d.optional = v.Schema, v.Type, v.Optional
	} else if i := slices.IndexFunc(service.Handlers, func(h functions.RemoteHandler) bool { return h.Name == s.handler }); i >= 0 {
		h := &service.Handlers[i]
		schema, d.text, d.optional, d.empty = h.Input, h.Text, h.Optional, h.Default
	}
	d.shape, _ = shape.Parse(schema) // the plan reports an invalid description as a missing one
	s.decodes = d
	return d
}

// echo is sample.echo for a described function.
func (d *decoder) echo(v keyedValue) (echo []byte, cause string) {
	var converted any
	switch {
	case d.storedType != "" && d.storedType != string(v.valueType):
		return nil, fmt.Sprintf("it is stored as %s, but declared as %s", v.valueType, d.storedType)
	case d.shape == nil:
		return v.value, ""
	case statefun.Primitive(string(v.valueType)):
		converted = (&statefun.Value{Type: v.valueType, Bytes: v.value}).Readable()
		if _, ok := converted.(string); ok && !bytes.HasSuffix(v.valueType, []byte("/string")) {
			return v.value, "" // NaN or infinity
		}
	case d.empty && len(v.value) == 0, d.optional && bytes.Equal(v.value, []byte("null")):
		return v.value, ""
	case d.text:
		converted = string(v.value)
	default:
		return d.shape.Read(v.value)
	}
	document, _ := json.Marshal(converted) // it is a string, a flag or a finite number
	_, cause = d.shape.Read(document)
	return v.value, cause
}

// findIgnoredInput reports the fields that the described targets of ingresses stop reading. No check
// can see the records that are not read or written yet, so these need acceptance whatever is stored.
func findIgnoredInput(c *Change, v *verdict) {
	current, next := checkedFunctions(c.Current), checkedFunctions(c.Next)
	for i := range c.Next.Ingresses {
		in := &c.Next.Ingresses[i]
		for _, topic := range in.Topics {
			for _, t := range topic.Targets {
				if !current[t].described() || !next[t].described() {
					continue
				}
				handler := topic.Handlers[t.String()]
				before, after := sample{function: current[t], handler: handler}, sample{function: next[t], handler: handler}
				for _, path := range shape.Compare(before.decoder().shape, after.decoder().shape).Removed {
					loss := after.lossOf(deployplan.LossUnread, path)
					if !slices.ContainsFunc(v.report.Losses, func(l deployplan.Loss) bool { return l.Name == deployplan.NameOf(&loss) }) {
						v.add(loss, fmt.Sprintf("records of ingress %s: this version of %s does not read %s, which unread and later records may have", in.ID, t, path), true)
						v.advise(keepInput)
					}
				}
			}
		}
	}
}

// DroppedFields returns the fields that the services of an accepted change may erase: those whose loss
// its plan reports, and those that only the current types declare. Values can get one of the latter
// between the check and the switch.
func (c *Change) DroppedFields(report *Report) (fields []functions.DroppedField) {
	current := checkedFunctions(c.Current)
	for _, f := range sortedFunctions(c.Next) {
		for i := 0; f.described() && i < len(f.States); i++ {
			state := functions.StateKey{Function: f.Type, State: f.States[i].Name}
			var paths []string
			if before := current[f.Type]; before.described() && !sameCode(before, f) {
				old, _ := shape.Parse(before.service.value(state.State).Schema)
				next, _ := shape.Parse(f.service.value(state.State).Schema)
				paths = shape.Compare(old, next).Removed
			}
			for _, loss := range report.Losses {
				if loss.Kind == deployplan.LossUnread && loss.Function == f.Type.String() && loss.State == state.State {
					paths = append(paths, loss.Field)
				}
			}
			for _, path := range paths {
				if name := shape.LastName(path); name != "" {
					fields = append(fields, functions.DroppedField{StateKey: state, Field: name})
				}
			}
		}
	}
	return fields
}
