package preflight

import (
	"context"
	"slices"

	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/sdk/abi"
)

// declarations are the types that two versions declare for a sample's values. Either is nil if its
// module does not describe it.
type declarations struct {
	old, next *shape.Shape
	shape.Diff
}

// compared reports whether both versions describe their type.
func (d *declarations) compared() bool { return d.old != nil && d.next != nil }

// dropped returns the paths in a value that only the old type declares.
func (d *declarations) dropped(value []byte) []string {
	if !d.NeedsScan() {
		return nil
	}
	return readback.Dropped(d.old, d.next, value)
}

// prepare finds a sample's counterpart in the current version, and compares their declarations.
func (l *losses) prepare(ctx context.Context, s *sample) (err error) {
	p := &s.progress
	if p.found != nil {
		return nil
	}
	p.found = lossCounts{}
	if p.types.next, err = s.shape(ctx, l.guests.next); err != nil {
		return err
	}
	if l.change.Recheck {
		p.types.old = p.types.next
		return nil
	}
	if p.former = s.inVersion(l.change.Current); p.former != nil && p.types.next != nil {
		if p.types.old, err = p.former.shape(ctx, l.guests.current); err != nil {
			p.former = nil // the module of a copied savepoint may be missing
		}
	}
	p.types.Diff = shape.Compare(p.types.old, p.types.next)
	return ctx.Err()
}

// shape returns the type that a sample's module declares, or nil if it does not describe it.
func (s *sample) shape(ctx context.Context, g *guests) (*shape.Shape, error) {
	if s.function.described() {
		return s.decoder().shape, nil
	}
	if !s.function.module.Description.EchoesChecks {
		return nil, nil
	}
	question := shape.AskInput(s.handler)
	if s.function.isWorkflow() {
		// An SDK that ignores the header rejects or echoes the value, which is no description.
		text, _, err := s.function.echoStart(ctx, g, []byte("shape"), []byte("?"), question.Ext)
		described, _ := shape.Parse(text)
		return described, err
	}
	if !s.holdsMessages() {
		question = shape.AskState(s.state.Name)
	}
	result, cause, err := s.function.call(ctx, g, &question, keyedValue{key: []byte("shape")}, "")
	var op abi.Op
	if err != nil || cause != "" || !result.NextOp(&op) {
		return nil, err
	}
	described, _ := shape.Parse(op.Value) // the plan reports an invalid description as a missing one
	return described, nil
}

// lostPart is something that the next version loses of one value.
type lostPart struct {
	finding
	cause string
	// declared is set if only the rules of 0.6.0 count the loss, as if only the declarations show it.
	declared bool
}

// lostParts returns what the next version loses of a value, and the current one does not.
func (l *losses) lostParts(ctx context.Context, s *sample, v keyedValue) (parts []lostPart, _ error) {
	p := &s.progress
	current, next := &trial{}, &trial{}
	before, after := readback.Reader{Type: p.types.old}, readback.Reader{Send: next.sender(ctx, l.guests.next, s, v)}
	if p.former != nil {
		before.Send = current.sender(ctx, l.guests.current, p.former, v)
	}
	if p.types.NeedsScan() || p.former != nil && p.types.old == nil { // otherwise the declarations add nothing
		after.Type = p.types.next
	}
	lost, result := readback.Lost(v.value, s.holdsMessages(), before, after)
	if next.err != nil {
		return nil, next.err
	}
	if current.err != nil { // the module of a copied savepoint may be missing
		p.former = nil
		return l.lostParts(ctx, s, v)
	}
	s.opaque, s.partial = s.opaque || result.Opaque, s.partial || result.Partial
	if s.function.described() && len(lost) == 1 && lost[0].Shared && lost[0].Kind == deployplan.LossUndecodable {
		// Neither schema fits, but a validator may convert the value, and so its fields still matter.
		parts = append(parts, lostPart{finding: finding{lost[0].Difference, true}, cause: next.cause})
		for _, path := range p.types.dropped(v.value) {
			parts = append(parts, lostPart{finding: finding{Difference: readback.Difference{Kind: deployplan.LossUnread, Field: path}}})
		}
		return parts, nil
	}
	for _, loss := range lost {
		// Outside input often has fields that no version has read.
		outside := p.former == nil && v.external && loss.Kind == deployplan.LossUnread && !loss.Kept
		part := lostPart{finding: finding{loss.Difference, loss.Shared || l.change.Recheck || outside}, declared: loss.Kept || s.holdsMessages() && loss.Kind == deployplan.LossChanged}
		switch {
		case loss.Shared && (s.holdsMessages() || loss.Kind != deployplan.LossUndecodable):
			continue
		case loss.Default:
			p.noteDefault(part, slices.Contains(p.types.dropped(v.value), part.Field))
			continue
		case loss.Kind == deployplan.LossUndecodable:
			part.cause = next.cause
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// trial holds the failures of the variants of a value that package readback sends to a module.
type trial struct {
	cause string // why the module has rejected the last one
	err   error  // of the server
}

// sender returns the Send of a readback.Reader. A module that cannot echo the value seems to keep it whole.
func (t *trial) sender(ctx context.Context, g *guests, s *sample, v keyedValue) func([]byte) ([]byte, bool) {
	return func(value []byte) (echo []byte, ok bool) {
		if t.err != nil {
			return nil, false
		}
		v.value = value
		echo, t.cause, t.err = s.echo(ctx, g, v)
		if !s.function.module.Description.EchoesChecks || !s.holdsMessages() && !hasSchema(s.state) {
			echo = value
		}
		return echo, t.err == nil && t.cause == ""
	}
}

// holdsDefault reports whether the current version reads a value the same without the field at path.
func (l *losses) holdsDefault(ctx context.Context, s *sample, v keyedValue, path string) (bool, error) {
	if s.progress.former == nil {
		return false, nil
	}
	return s.progress.former.readsSameWithout(ctx, l.guests.current, v, path)
}

// readsSameWithout reports whether a sample's module reads a value the same without the field at path.
func (s *sample) readsSameWithout(ctx context.Context, g *guests, v keyedValue, path string) (bool, error) {
	var t trial
	isDefault := readback.HoldsDefault(v.value, path, t.sender(ctx, g, s, v))
	return isDefault, t.err
}
