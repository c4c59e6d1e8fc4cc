package registry

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// avroPlan says how to convert the data of a writer's type to the JSON of a reader's type. It is
// compiled once per schema. Without a reader schema, the two types are the same.
type avroPlan struct {
	writer, reader *avroType
	// err is why the reader cannot read this type. It fails only the values that reach it.
	err     error
	logical *logical
	name    []byte // of a record

	fields    []fieldPlan // the writer's fields, then the reader's defaults
	order     []int       // of the fields that the reader has, by name
	sorted    bool        // they are written in that order
	symbols   [][]byte    // nil for a symbol that the reader lacks
	element   *avroPlan   // of an array or map; or the branch to use if only the reader is a union
	branches  []*avroPlan
	ambiguous bool // the JSON does not show which record of the reader's union a value is
}

type fieldPlan struct {
	name, key []byte
	plan      *avroPlan // nil if the reader lacks the field
	fallback  []byte    // the encoded default, if the writer lacks the field
}

// planner applies the schema resolution rules of the Avro specification.
type planner struct {
	plans    map[[2]*avroType]*avroPlan
	pending  []*avroPlan
	defaults *avroEncoder // shared, so that its limits apply to all defaults together
	steps    int
}

// planAvro also returns an estimate of the plan's memory.
func planAvro(writer, reader *avroType) (root *avroPlan, size int, err error) {
	c := planner{plans: map[[2]*avroType]*avroPlan{}, defaults: newAvroEncoder(nil, 0)}
	root = c.plan(writer, reader)
	for i := 0; i < len(c.pending); i++ {
		if c.compile(c.pending[i]); c.steps > maxPlanSteps {
			return nil, 0, errors.New("it has too many types to match with the reader schema")
		}
	}
	return root, c.steps*memberBytes + len(c.defaults.out), nil
}

func (c *planner) plan(writer, reader *avroType) *avroPlan {
	key := [2]*avroType{writer, reader}
	if c.plans[key] == nil {
		c.plans[key] = &avroPlan{writer: writer, reader: reader, logical: &reader.logical}
		c.pending = append(c.pending, c.plans[key])
		c.steps += 2 + (len(writer.name)+len(reader.name))/copiedPerStep
	}
	return c.plans[key]
}

func (c *planner) compile(p *avroPlan) {
	w, r := p.writer, p.reader
	c.steps += len(w.fields) + len(r.fields) + len(w.symbols) + len(w.branches) + len(r.branches)
	objects := 0
	for _, b := range r.branches {
		if b.kind == avroRecord || b.kind == avroMap {
			objects++
		}
	}
	p.ambiguous = objects > 1
	if w.logical.kind != notLogical && r.logical.kind != notLogical {
		merged := w.logical // only the writer's unit and scale give the right value
		merged.connect = r.logical.connect
		p.logical = &merged
	}
	switch {
	case w.kind == avroUnion:
		for _, b := range w.branches {
			if w == r {
				p.branches = append(p.branches, c.plan(b, b))
			} else {
				p.branches = append(p.branches, c.plan(b, c.branch(b, r)))
			}
		}
	case c.branch(w, r) != r:
		p.element = c.plan(w, c.branch(w, r))
	case c.match(w, r) == noMatch:
		p.err = fmt.Errorf("the reader schema cannot read %s as %s", w.name, r.name)
	case p.logical.kind != r.logical.kind:
		p.err = fmt.Errorf("the reader schema has another logical type for a %s", w.name)
	case w.kind == avroRecord:
		p.name, p.err = []byte(r.name), c.record(p)
	case w.kind == avroEnum:
		c.enum(p)
	case w.element != nil:
		p.element = c.plan(w.element, r.element)
	}
}

// The results of match, from worst to best.
const (
	noMatch = iota
	roundedMatch
	promotedMatch
	exactMatch
)

func (c *planner) match(w, r *avroType) int {
	c.steps += len(r.aliases)
	isAlias := func(alias any) bool { return shortName(as[string](alias)) == shortName(w.name) }
	switch {
	case w.size != r.size:
	case w.kind == r.kind && w.name == r.name:
		return exactMatch
	case w.kind == r.kind && (isAlias(r.name) || slices.ContainsFunc(r.aliases, isAlias)):
		return promotedMatch
	case w.kind >= avroInt && w.kind < r.kind && r.kind == avroFloat:
		return roundedMatch
	case w.kind >= avroInt && w.kind < r.kind && r.kind <= avroDouble,
		min(w.kind, r.kind) == avroBytes && max(w.kind, r.kind) == avroString:
		return promotedMatch
	}
	return noMatch
}

// branch returns the branch of r that matches w best, or r itself if there is none.
func (c *planner) branch(w, r *avroType) *avroType {
	best, quality := r, noMatch
	for _, b := range r.branches {
		if c.steps++; c.steps > maxPlanSteps || quality == exactMatch {
			break
		}
		if q := c.match(w, b); q > quality {
			best, quality = b, q
		}
	}
	return best
}

func (c *planner) enum(p *avroPlan) {
	_, hasDefault := p.reader.index[p.reader.defaultSymbol]
	fallback := []byte(p.reader.defaultSymbol)
	c.steps += len(fallback) / copiedPerStep
	p.symbols = make([][]byte, len(p.writer.symbols))
	for i, symbol := range p.writer.symbols {
		c.steps += len(symbol) / copiedPerStep
		if _, known := p.reader.index[symbol]; known {
			p.symbols[i] = []byte(symbol)
		} else if hasDefault {
			p.symbols[i] = fallback
		}
	}
}

func (c *planner) record(p *avroPlan) error {
	w, r := p.writer, p.reader
	p.fields = make([]fieldPlan, len(w.fields))
	for _, f := range r.fields {
		c.steps += len(f.aliases) + len(f.name)/copiedPerStep
		i, found := w.index[f.name]
		for _, alias := range f.aliases {
			if _, taken := r.index[as[string](alias)]; !found && !taken {
				i, found = w.index[as[string](alias)]
			}
		}
		if found && p.fields[i].plan == nil {
			p.fields[i] = fieldPlan{name: []byte(f.name), plan: c.plan(w.fields[i].of, f.of)}
			continue
		}
		start := len(c.defaults.out)
		if err := c.defaults.defaultValue(&f, 0); err != nil {
			return fmt.Errorf("reader schema %s: %w", r.name, inField(f.name, err))
		}
		p.fields = append(p.fields, fieldPlan{name: []byte(f.name), plan: c.plan(f.of, f.of), fallback: append([]byte{}, c.defaults.out[start:]...)})
	}
	for i := range p.fields {
		if f := &p.fields[i]; f.plan != nil {
			f.key, p.order = memberKey(f.name), append(p.order, i)
		}
	}
	slices.SortFunc(p.order, func(a, b int) int { return bytes.Compare(p.fields[a].name, p.fields[b].name) })
	p.sorted = slices.IsSorted(p.order)
	return nil
}
