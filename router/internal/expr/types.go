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
}

// Marked describes JSON in which a decoder has appended ".0" to each whole double.
var Marked = &Type{}
