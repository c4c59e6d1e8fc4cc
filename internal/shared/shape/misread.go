package shape

import "slices"

// Misread returns the paths in a JSON value that a type does not declare, and those that it declares and
// the value lacks. A type with its own decoder counts with the fields that it has.
func (s *Shape) Misread(value []byte) (ignored, defaulted []string) {
	var m misreading
	if s != nil {
		m.compare(s.root, decode(value), "$")
	}
	return m.ignored, m.defaulted
}

// MisreadIn is [Shape.Misread] for a type without a description, of which only an echo is known: the value
// as the type encodes it after decoding it.
func MisreadIn(value, echo []byte) (ignored, defaulted []string) {
	var m misreading
	m.compareEcho(decode(value), decode(echo), "$")
	return m.ignored, m.defaulted
}

type misreading struct{ ignored, defaulted []string }

func (m *misreading) compare(types union, value any, path string) {
	if len(types) == 0 || len(path) > maxPath {
		return
	}
	types, _ = types.laidOut()
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			if !isScalar(item) {
				m.compare(types.known().item(i), item, path+"[]")
			}
		}
	case map[string]any: // with $weir, it stands for a value that JSON lacks, such as undefined
		if f := closest(types, value); f != nil && (value["$weir"] == nil || f.fields["$weir"] != nil) {
			m.compareObject(f, value, path)
		}
	}
}

func (m *misreading) compareObject(f *form, object map[string]any, path string) {
	for _, name := range sortedKeys(object) {
		if member, declared := f.member(name); !declared {
			add(&m.ignored, path+Segment(name))
		} else if !isScalar(object[name]) {
			m.compare(member, object[name], path+union{f}.step(name))
		}
	}
	for _, name := range f.missing(object) {
		add(&m.defaulted, path+Segment(name))
	}
}

// missing returns the fields for which an object has no member, sorted.
func (f *form) missing(object map[string]any) []string {
	present := map[string]bool{}
	for member := range object {
		if name, ok := f.field(member); ok {
			present[name] = true
		}
	}
	return slices.DeleteFunc(sortedKeys(f.fields), func(name string) bool { return present[name] })
}

// closest returns the form with which a decoder reads an object: the first that fits. If none does, so that
// the decoder rejects the object, it is the first whose discriminators match. It may be nil.
func closest(types union, object map[string]any) *form {
	forms := types.forObject(object).known()
	if len(forms) == 0 && !slices.ContainsFunc(types, func(f *form) bool { return f.kind == "" }) {
		forms = types.only(func(f *form) bool {
			lenient := *f
			lenient.required, lenient.closed = nil, false
			return f.kind == "object" && lenient.fits(object)
		})
	}
	if len(forms) == 0 {
		return nil
	}
	return forms[0]
}

func (m *misreading) compareEcho(value, echo any, path string) {
	if len(path) > maxPath {
		return
	}
	items, _ := value.([]any)
	if echoed, _ := echo.([]any); len(echoed) == len(items) {
		for i := range items {
			m.compareEcho(items[i], echoed[i], path+"[]")
		}
	}
	object, _ := value.(map[string]any)
	echoed, _ := echo.(map[string]any)
	if object == nil || echoed == nil {
		return
	}
	for _, name := range sortedKeys(object) {
		if member, kept := echoed[name]; kept {
			m.compareEcho(object[name], member, path+Segment(name))
		} else {
			add(&m.ignored, path+Segment(name))
		}
	}
	for _, name := range sortedKeys(echoed) {
		if _, given := object[name]; !given {
			add(&m.defaulted, path+Segment(name))
		}
	}
}
