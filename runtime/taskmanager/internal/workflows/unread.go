package workflows

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// maxTypes limits the described types that a Driver remembers.
const maxTypes = 64

// decoder is some code that reads a message or a workflow's input.
type decoder struct {
	// echo returns a value as the code encodes it after decoding it, or an error if the code rejects it.
	echo func(value []byte) ([]byte, error)
	// describe returns the description of the value's type. It is nil if that is not to be compared.
	describe func() ([]byte, error)
	input    input
}

// input identifies the type that a decoder reads.
type input struct {
	digest   string
	function functions.TypeName
	handler  string
	version  uint32
}

// reader returns a decoder, which may be nil, in the form of package readback. Each echo sets rejection.
func (d *Driver) reader(code *decoder, rejection *error) (r readback.Reader, _ error) {
	if code == nil {
		return r, nil
	}
	r.Send = func(value []byte) (echo []byte, ok bool) {
		echo, *rejection = code.echo(value)
		return echo, *rejection == nil
	}
	if code.describe == nil {
		return r, nil
	}
	if _, known := d.types[code.input]; !known {
		text, err := code.describe()
		if errors.Is(err, guest.ErrNoInstance) {
			return r, err
		}
		if len(d.types) == maxTypes {
			clear(d.types)
		}
		d.types[code.input], _ = shape.Parse(text) // nil if the module does not describe the type
	}
	r.Type = d.types[code.input]
	return r, nil
}

// loses returns an error if the current code rejects a value, or drops or changes a field, by the
// rules of a deployment's check. former returns the code for which the value was written, or nil.
func (d *Driver) loses(value []byte, current *decoder, former func() *decoder) error {
	var rejection error
	next, err := d.reader(current, &rejection)
	if err != nil {
		return err
	}
	if lost, result := readback.Lost(value, true, readback.Reader{}, next); len(lost)+len(result.Found) == 0 {
		return nil // whatever the former code reads, so that need not be loaded
	}
	before, err := d.reader(former(), new(error))
	if err != nil {
		return err
	}
	lost, _ := readback.Lost(value, true, before, next)
	return describeLosses(lost, rejection)
}

// describeLosses returns nil if the losses are harmless. rejection is why the code has rejected the value.
func describeLosses(lost []readback.Loss, rejection error) error {
	var dropped, changed, problems []string
	for _, loss := range lost {
		switch {
		case loss.Shared || loss.Default:
		case loss.Kind == deployplan.LossUndecodable:
			return fmt.Errorf("it would reject it: %.600s", stacktrace.Strip(rejection.Error()))
		case loss.Kind == deployplan.LossChanged:
			changed = append(changed, loss.Field)
		default:
			dropped = append(dropped, loss.Field)
		}
	}
	if len(dropped) > 0 {
		problems = append(problems, "drop the field "+strings.Join(dropped, ", "))
	}
	if len(changed) > 0 {
		problems = append(problems, "change the value of "+strings.Join(changed, ", "))
	}
	if len(problems) > 0 {
		return fmt.Errorf("it would %.1000s", strings.Join(problems, ", and "))
	}
	return nil
}

// inputDecoder returns the decoder of a workflow's input, which is that of the event start.
func inputDecoder(g workflow.Guest, in input, start abi.Record) *decoder {
	return &decoder{
		input: in,
		echo: func(value []byte) ([]byte, error) {
			start.Value = value
			return workflow.Echo(g, in.version, start)
		},
		describe: func() ([]byte, error) {
			// An SDK that ignores the header rejects or echoes the value, which is no description.
			question := abi.Record{Kind: abi.RecordStart, Time: start.Time, Key: start.Key, Value: []byte("?"), Ext: shape.AskInput("").Ext}
			return workflow.Echo(g, in.version, question)
		},
	}
}

// currentInput returns the decoder of the run's input in the current module.
func (r *run) currentInput(version uint32, start abi.Record) *decoder {
	digest := r.driver.Scope.Plan.Job.Modules[r.function.Module].Digest
	return inputDecoder(r.guest(code{}), input{digest: digest, function: r.function.Name, version: version}, start)
}

// ownInput returns the decoder of the run's input in the code of an entry, or nil if that is unavailable.
func (r *run) ownInput(own *checkpoint.RunCode, start abi.Record) *decoder {
	if own == nil || !abi.Edition(own.Edition).KeepsCode() {
		return nil
	}
	instance := r.driver.guest.AwaitEarlier(r.function.Module, own.Digest)
	if instance == nil {
		return nil
	}
	return r.inputOn(code{own, instance}, start)
}

// inputOn returns the decoder of the run's input in earlier code.
func (r *run) inputOn(c code, start abi.Record) *decoder {
	return inputDecoder(r.guest(c), input{digest: c.Digest, function: r.function.Name, version: r.machine.Run.Version}, start)
}

// checkMessage returns an error if a run that keeps earlier code sends a message which the current
// code would not read whole. It is called while the run's module is in d.call.
func (r *run) checkMessage(c *abi.Record) error {
	d, own := r.driver, r.listed()
	if !runcode.Keeps(own, &r.machine.Run) {
		return nil
	}
	name, _, _ := bytes.Cut(c.Name, []byte("#"))
	id, known := d.Scope.Plan.IDs[string(name)]
	f := &d.Scope.Plan.Functions[id]
	if !known || f.Module < 0 || r.childCode(c) != 0 {
		return nil
	}
	module := &d.Scope.Plan.Job.Modules[f.Module]
	current := r.messageDecoder(guest.Inspection{Module: f.Module}, module.Digest, module.Description, f.Name, c)
	if current == nil || runcode.DeployedWith(own, module.Digest) {
		return nil
	}
	err := d.loses(c.Value, current, func() *decoder {
		return r.messageDecoder(guest.Inspection{Earlier: d.call.Earlier}, own.Digest, d.call.Earlier.Description(), f.Name, c)
	})
	if err == nil {
		return nil
	}
	return fmt.Errorf("%.600s has changed: %v, so %w. Deploy code that reads it and resume the run, "+
		"switch the run to the current code with weir workflows move, or send it as it is with weir workflows allow --deliver", c.Name, err, workflow.ErrUnread)
}

// messageDecoder returns the decoder of a command's receiver in a module, or nil if the module, whose
// description may be nil, cannot report how it reads the message.
func (r *run) messageDecoder(in guest.Inspection, digest string, module *functions.Description, receiver functions.TypeName, c *abi.Record) *decoder {
	if module == nil {
		return nil
	}
	index := slices.IndexFunc(module.Functions, func(f functions.FunctionSpec) bool { return f.Type == receiver })
	if index < 0 {
		return nil
	}
	_, handler, _ := strings.Cut(string(c.Name), "#")
	spec, now := &module.Functions[index], r.driver.Scope.Now
	in.Checks = spec.Workflow == nil
	call := func(batch []byte) ([]byte, error) { return r.driver.guest.Inspect(in, batch) }
	switch {
	case in.Checks && module.EchoesChecks:
		return handlerDecoder(call, spec, uint16(index), input{digest: digest, function: receiver, handler: handler}, c, now)
	case !in.Checks && handler == "" && abi.EditionOf(module.Features).KeepsCode():
		start := abi.Record{Kind: abi.RecordStart, Time: now, Key: make([]byte, 16), Ext: appendVisible(nil, c.Ext)}
		return inputDecoder(workflow.Invoke(call, uint16(index), c.Key, now), input{digest: digest, function: receiver, version: slices.Max(spec.Workflow.Versions)}, start)
	}
	return nil
}

// handlerDecoder returns the decoder of a function's handler. It sends abi.KindCheck.
func handlerDecoder(call func([]byte) ([]byte, error), spec *functions.FunctionSpec, index uint16, in input, c *abi.Record, now int64) *decoder {
	var batch abi.Batch
	check := func(m abi.Message) ([]byte, error) {
		batch.Reset(now, 0)
		batch.Group(index, c.Key)
		for _, state := range spec.States {
			if _, _, collection := state.Map(); !collection && !functions.Aggregated(state.Type) {
				batch.State(nil, false)
			}
		}
		m.Time = now
		batch.Message(&m)
		var result abi.Result
		out, err := call(batch.Bytes())
		if err == nil {
			err = result.Open(out, 1, batch.Counts())
		}
		if err != nil {
			return nil, err
		}
		result.Next()
		if _, text, failed := result.Failure(); failed {
			return nil, errors.New(cmp.Or(string(text), "the module gives no reason"))
		}
		var op abi.Op
		result.NextOp(&op)
		return op.Value, nil
	}
	return &decoder{
		input: in,
		echo: func(value []byte) ([]byte, error) {
			return check(abi.Message{
				Kind: abi.KindCheck, Type: functions.Ext(c.Ext, functions.TagType), Value: value, Ext: abi.AppendHeader(nil, abi.HeaderHandler, in.handler),
			})
		},
		describe: func() ([]byte, error) { return check(shape.AskInput(in.handler)) },
	}
}
