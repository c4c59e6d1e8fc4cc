package shape

import (
	"maps"
	"slices"
)

const (
	// maxWork limits a comparison, in pairs of forms and of their fields and values.
	maxWork = 1 << 22
	// maxPath limits the length of a path, and so the depth of a comparison.
	maxPath = 4 << 10
	// maxPaths limits each list of paths that the package returns.
	maxPaths = 256
)

// Diff lists where a type may not keep the values of its predecessor. Only the stored values show
// whether any is affected. A type that occurs at several paths is listed at the first.
type Diff struct {
	Removed []string // declared fields that disappear, and values whose members may
	Changed []string // values that the next type may reject or alter

	opaque bool
}

// Opaque reports whether a value can be affected although [Dropped] finds nothing in it. Only the
// module can then tell.
func (d Diff) Opaque() bool { return d.opaque || len(d.Changed) > 0 }

// NeedsScan reports whether any stored value may be affected.
func (d Diff) NeedsScan() bool { return len(d.Removed)+len(d.Changed) > 0 }

// Compare compares two versions of a type. If they are too complex, it reports "$" as changed.
func Compare(old, next *Shape) Diff {
	if old == nil || next == nil {
		return Diff{}
	}
	c := comparison{seen: map[[2]*form]bool{}, equal: map[[2]*form]bool{}}
	c.unions(old.root, next.root, "$")
	if c.work > maxWork {
		c.Changed = append(c.Changed, "$")
	}
	return c.Diff
}

type comparison struct {
	Diff
	seen, equal map[[2]*form]bool
	work        int
}

func add(paths *[]string, path string) {
	if len(*paths) < maxPaths && !slices.Contains(*paths, path) {
		*paths = append(*paths, path)
	}
}

// spend counts the work for a pair of forms, and reports whether the comparison may continue.
func (c *comparison) spend(forms ...*form) bool {
	for _, f := range forms {
		c.work += 1 + len(f.fields) + len(f.values) + len(f.required) + len(f.prefix) + len(f.constraints) + len(f.aliases)
	}
	return c.work <= maxWork
}

func (c *comparison) unions(old, next union, path string) {
	if len(path) > maxPath {
		c.work = maxWork + 1
	}
	for _, o := range old {
		readers := next.only(func(n *form) bool { return c.spend(o, n) && c.mayRead(o, n) })
		switch {
		case len(readers) == 1:
			c.forms(o, readers[0], path)
		case len(readers) == 0 || !c.sameUnion(&old, &next): // which of several reads a value depends on all of them
			c.replaced(o, path)
		}
	}
}

// replaced reports a form that has no comparable successor.
func (c *comparison) replaced(old *form, path string) {
	if old.kind == "object" || old.kind == "array" || old.kind == "" && len(old.constraints) > 0 {
		c.opaque = true
		add(&c.Removed, path)
	} else {
		add(&c.Changed, path)
	}
}

// mayRead reports whether a value of the old form may have the next one.
func (c *comparison) mayRead(old, next *form) bool {
	if old.kind != next.kind {
		return next.kind == "" && old.kind != "null" || old.kind == "integer" && next.kind == "number"
	}
	if disjoint(old, next) {
		return false
	}
	for _, name := range old.required {
		a, b := old.fields[name], next.fields[name]
		discriminates := a != nil && b != nil && len(*a) == 1 && len(*b) == 1 && c.spend((*a)[0]) && disjoint((*a)[0], (*b)[0])
		if _, declared := next.field(name); discriminates || next.closed && !declared && len(old.fields) == 1 {
			return false // the second case is a variant of a Rust enum
		}
	}
	return true
}

func disjoint(a, b *form) bool {
	return a.values != nil && b.values != nil && !slices.ContainsFunc(a.values, func(v string) bool { return has(b.values, v) })
}

func subset(part, sorted []string) bool {
	return !slices.ContainsFunc(part, func(s string) bool { return !has(sorted, s) })
}

func (c *comparison) forms(old, next *form, path string) {
	if c.seen[[2]*form{old, next}] {
		return
	}
	c.seen[[2]*form{old, next}] = true
	narrower := old.kind != next.kind || next.values != nil && (old.values == nil || !subset(old.values, next.values))
	for name, value := range next.constraints {
		narrower = narrower || old.constraints[name] != value
	}
	switch {
	case narrower && next.kind == "":
		c.replaced(old, path)
	case narrower || !subset(next.required, old.required) || next.closed && !old.closed:
		add(&c.Changed, path)
	}
	switch next.kind {
	case "":
		if old.layout != nil && next.layout != nil {
			listed := len(c.Removed)
			c.unions(*old.layout, *next.layout, path)
			c.opaque = c.opaque || len(c.Removed) > listed
		}
	case "object":
		c.objects(old, next, path)
	case "array":
		for i := range max(len(old.prefix), len(next.prefix)) + 1 {
			c.unions(old.item(i), next.item(i), path+"[]")
		}
	}
}

func (c *comparison) objects(old, next *form, path string) {
	for _, name := range slices.Concat(sortedKeys(old.fields), sortedKeys(old.aliases)) {
		if next.fields[name] == nil && next.foldCase && !c.spend(next) {
			return
		}
		before, _ := old.member(name)
		after, declared := next.member(name)
		if !declared {
			add(&c.Removed, path+Segment(name))
			continue
		}
		if old.fields[name] != nil && next.fields[name] == nil && !next.isMap() {
			add(&c.Changed, path+Segment(name)) // two stored members may now lead to one field
		}
		c.unions(before, after, path+Segment(name))
	}
	switch {
	case old.rest == nil:
	case next.rest == nil || old.isMap() && !next.isMap():
		c.opaque = true
		add(&c.Removed, path+anyKey)
	default:
		c.unions(*old.rest, *next.rest, path+anyKey)
		for _, name := range sortedKeys(next.fields) {
			if old.fields[name] == nil {
				c.unions(*old.rest, *next.fields[name], path+Segment(name))
			}
		}
	}
}

func (c *comparison) sameUnion(a, b *union) bool {
	if a == nil || b == nil {
		return a == b
	}
	return slices.EqualFunc(*a, *b, c.sameForm)
}

// sameForm assumes that a pair is equal while it compares it, because types can be recursive. If that
// proves wrong, the caller reports a change anyway.
func (c *comparison) sameForm(a, b *form) bool {
	pair := [2]*form{a, b}
	if equal, ok := c.equal[pair]; ok {
		return equal
	}
	c.equal[pair] = true
	c.equal[pair] = len(c.equal) < maxForms && c.spend(a, b) && a.kind == b.kind && a.closed == b.closed && a.foldCase == b.foldCase &&
		slices.Equal(a.values, b.values) && slices.Equal(a.required, b.required) &&
		maps.Equal(a.constraints, b.constraints) && maps.Equal(a.aliases, b.aliases) && a.isMap() == b.isMap() &&
		maps.EqualFunc(a.fields, b.fields, c.sameUnion) && slices.EqualFunc(a.prefix, b.prefix, c.sameUnion) &&
		c.sameUnion(a.rest, b.rest) && c.sameUnion(a.layout, b.layout)
	return c.equal[pair]
}
