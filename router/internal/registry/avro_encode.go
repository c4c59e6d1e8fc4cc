package registry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
)

func (c avroCodec) appendFromJSON(b, value []byte) ([]byte, error) {
	t := tokenizers.Get().(*tokenizer)
	defer tokenizers.Put(t)
	v, err := t.parse(value)
	if err != nil {
		return nil, err
	}
	e := newAvroEncoder(b, len(value))
	e.stack, e.takesFirst = t.stack, c.as020
	if _, err := e.value(c.plan.writer, v, 0); err != nil {
		return nil, err
	}
	t.stack = e.stack
	if c.plan.writer.kind == avroBytes && !c.as020 { // Confluent's deserializer expects no length for this schema
		_, size := binary.Varint(e.out[len(b):])
		return slices.Delete(e.out, len(b), len(b)+size), nil
	}
	return e.out, nil
}

// avroEncoder writes JSON values.
type avroEncoder struct {
	out        []byte
	steps      int   // that remain
	exceeded   error // a limit, after which a union must not try another branch
	stack      tokenStack
	ranks      bool // a union compares the fit of the next value
	inDefault  bool // values have the form that the specification gives to defaults
	takesFirst bool // of several named types that fit equally well
}

func newAvroEncoder(b []byte, inputBytes int) *avroEncoder {
	const minSteps = 1 << 18
	return &avroEncoder{out: b, steps: minSteps + stepsPerByte*inputBytes}
}

// fit ranks how well a type holds a value. A union takes the first branch with the lowest rank.
type fit uint8

const (
	fitExact fit = iota
	fitConverted
	fitReinterpreted
	fitRounded
	fitCoarse
)

// ambiguityError fails the enclosing unions too, because the value does fit their branch.
type ambiguityError struct{ first, second string }

func (e ambiguityError) Error() string {
	return fmt.Sprintf(`the value fits both %s and %s; name the branch, as in {%q: ...}`, e.first, e.second, e.second)
}

// fieldError is formatted late, because unions discard most errors.
type fieldError struct {
	path []string // innermost first
	err  error
}

func inField(name string, err error) error {
	if inner, ok := err.(*fieldError); ok {
		inner.path = append(inner.path, name)
		return inner
	}
	return &fieldError{[]string{name}, err}
}

func (e *fieldError) Unwrap() error { return e.err }

func (e *fieldError) Error() string {
	const maxShown = 16
	text := e.err.Error()
	for _, name := range e.path[:min(len(e.path), maxShown)] {
		text = fmt.Sprintf("field %.80q: %s", name, text)
	}
	return text
}

type unknownFieldError struct{ record, field string }

func (e unknownFieldError) Error() string {
	return fmt.Sprintf("record %s has no field %.80q", e.record, e.field)
}

func mismatch(t *avroType, v *token) error {
	return errors.New("got " + v.kind.String() + ", want " + t.name)
}

func appendAvroBytes[T string | []byte](b []byte, data T) []byte {
	return append(binary.AppendVarint(b, int64(len(data))), data...)
}

func (e *avroEncoder) long(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *avroEncoder) spend(v *token, depth int) error {
	const maxDefaultSteps = 2 << 20 // defaults take steps in proportion to the output
	if e.steps--; v.kind < jsonArray {
		e.steps -= len(v.text) / copiedPerStep
	}
	switch {
	case e.exceeded != nil:
	case depth > maxAvroDepth:
		e.exceeded = errTooDeep
	case e.steps+min(2*len(e.out), maxDefaultSteps) < 0:
		e.exceeded = fmt.Errorf("%w; name its union branches, and check the schema's defaults", errTooManySteps)
	case len(e.out) > functions.MaxMessageBytes:
		e.exceeded = fmt.Errorf("the encoded value has more than %d bytes", functions.MaxMessageBytes)
	}
	return e.exceeded
}

func (e *avroEncoder) value(t *avroType, v *token, depth int) (fit, error) {
	if err := e.spend(v, depth); err != nil {
		return 0, err
	}
	switch {
	case t.kind == avroUnion:
		return fitExact, e.union(t, v, depth)
	case t.kind == avroRecord && v.kind == jsonObject:
		return fitExact, e.record(t, v, depth+1)
	case t.kind == avroMap && v.kind == jsonObject:
		return fitExact, e.entries(t.element, v, depth+1)
	case t.kind == avroArray && v.kind == jsonArray:
		return fitExact, e.array(t.element, v, depth+1)
	case v.kind == jsonNull && !e.inDefault && (t.element != nil || t.kind == avroBytes && t.logical.kind == notLogical):
		e.long(0) // Go writes empty slices and maps as null
		return fitReinterpreted, nil
	}
	return e.scalar(t, v)
}

func (e *avroEncoder) array(t *avroType, v *token, depth int) error {
	if v.count > 0 {
		e.long(int(v.count))
	}
	for element := v.first; element != nil; element = element.next {
		if _, err := e.value(t, element, depth); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

func (e *avroEncoder) entries(t *avroType, v *token, depth int) error {
	members := e.stack.pushSorted(v)
	defer e.stack.pop(int(v.count))
	if e.steps -= int(v.count); len(members) > 0 {
		e.long(len(members))
	}
	for _, m := range members {
		e.steps -= len(m.name) / copiedPerStep
		e.out = appendAvroBytes(e.out, m.name)
		if _, err := e.value(t, m, depth); err != nil {
			return inField(m.name, err)
		}
	}
	e.long(0)
	return nil
}

func (t *avroType) hasName(name string) bool { return name == t.name || name == shortName(t.name) }

func (e *avroEncoder) record(t *avroType, v *token, depth int) error {
	members := e.stack.push(len(t.fields))
	defer e.stack.pop(len(t.fields))
	if err := e.assign(t, v, members); err != nil {
		return err
	}
	for i := range t.fields {
		var err error
		if member := members[i]; member != nil {
			_, err = e.value(t.fields[i].of, member, depth)
		} else {
			err = e.defaultValue(&t.fields[i], depth)
		}
		if err != nil {
			return inField(t.fields[i].name, err)
		}
	}
	return nil
}

// assign finds the member of v for each field of a record.
func (e *avroEncoder) assign(t *avroType, v *token, members []*token) error {
	var typeName *token
	e.steps -= len(members) / copiedPerStep
	for i, m := 0, v.first; m != nil; i, m = i+1, m.next {
		e.steps -= 1 + len(m.name)/copiedPerStep
		known := i < len(t.fields) && t.fields[i].name == m.name
		if !known {
			i, known = t.index[m.name]
		}
		switch {
		case known:
			members[i] = m
		case e.inDefault:
		case m.name == nameMember:
			typeName = m
		default:
			return unknownFieldError{t.name, m.name}
		}
	}
	if typeName != nil && (typeName.kind != jsonString || !t.hasName(typeName.text)) {
		return fmt.Errorf("%s is %.80q, want %s", nameMember, typeName.text, t.name)
	}
	return nil
}

// defaultValue treats a union that starts with null as optional, even if it declares no default.
func (e *avroEncoder) defaultValue(f *avroField, depth int) error {
	if !f.hasDefault && (len(f.of.branches) == 0 || f.of.branches[0].kind != avroNull) {
		return errors.New("it is missing and has no default")
	}
	outer := e.inDefault
	e.inDefault = true
	_, err := e.value(f.of, f.fallback, depth)
	if e.inDefault = outer; err != nil && !outer {
		return fmt.Errorf("its default is invalid: %w", err)
	}
	return err
}

// union writes a plain value, or else one of the form {"branch name": value}.
func (e *avroEncoder) union(t *avroType, v *token, depth int) error {
	err := e.bestBranch(t, v, "", depth)
	if err == nil || v.kind != jsonObject || v.count == 0 || e.final(err) {
		return err
	}
	inner := v.first
	for ; inner.next != nil && inner.next.name == inner.name; e.steps-- {
		inner = inner.next
	}
	if inner.next == nil && slices.ContainsFunc(t.branches, func(b *avroType) bool { return b.hasName(inner.name) }) {
		return e.bestBranch(t, inner, inner.name, depth)
	}
	return err
}

func (e *avroEncoder) final(err error) bool {
	_, ambiguous := errors.AsType[ambiguityError](err)
	return ambiguous || e.exceeded != nil
}

// bestBranch tries each branch, or only those with the given name.
func (e *avroEncoder) bestBranch(t *avroType, v *token, name string, depth int) (failure error) {
	var best, rival *avroType
	var bestFit fit
	start := len(e.out)
	isFullName := name != "" && slices.ContainsFunc(t.branches, func(b *avroType) bool { return b.name == name })
	e.steps -= len(t.branches) / stepsPerByte
	for i, b := range t.branches {
		if name != "" && (!b.hasName(name) || isFullName && b.name != name) || b.kind == avroNull && v.kind != jsonNull {
			continue
		}
		end := len(e.out)
		e.long(i)
		e.ranks = len(t.branches) != 2 || t.branches[1-i].kind != avroNull
		f, err := e.value(b, v, depth)
		switch e.ranks = false; {
		case err != nil && e.final(err):
			return err
		case err != nil:
			if _, inside := err.(*fieldError); inside || failure == nil {
				failure = err
			}
		case best == nil || f < bestFit:
			e.out = append(e.out[:start], e.out[end:]...)
			best, bestFit, rival, end = b, f, nil, len(e.out)
		case f == bestFit && b.kind == best.kind && b.name != best.name:
			rival = b
		}
		if e.out = e.out[:end]; best != nil && (e.inDefault || bestFit == fitExact && !best.named()) {
			break
		}
	}
	switch {
	case rival != nil && !e.takesFirst:
		return ambiguityError{best.name, rival.name}
	case best != nil:
		return nil
	case failure == nil:
		return mismatch(t, v)
	}
	return failure
}
