package expr

// Type is what a schema says about a JSON value that its text does not show. With a nil *Type, a
// number is an integer unless it has a fraction or an exponent. Types may form cycles, and must not
// change after their first use.
type Type struct {
	// Double makes a number a double even if it is whole. The strings "NaN", "Infinity" and
	// "-Infinity" are doubles too.
	Double bool
	// Fields describes the members of an object.
	Fields map[string]*Type
	// Elem describes the elements of an array, and the members that Fields does not list.
	Elem *Type

	column string // the type of a CSV column or of a stream entry's field
}

// Marked describes JSON in which a decoder has appended ".0" to each whole double.
var Marked = &Type{}

// Rounded describes plain JSON in which a fraction has only the digits of the nearest double.
var Rounded = &Type{}

func (t *Type) double() bool { return t != nil && t.Double }

func (t *Type) element() *Type {
	if t == nil || t == Marked || t == Rounded {
		return t
	}
	return t.Elem
}

func (t *Type) at(path ...string) *Type {
	for i := 0; t != nil && i < len(path); i++ {
		if field, listed := t.Fields[path[i]]; listed {
			t = field
		} else {
			t = t.element()
		}
	}
	return t
}
