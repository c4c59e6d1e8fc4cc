// Package exactjson finds the places where encoding/json changes a value without an error.
//
// It inspects only conversions that have succeeded, so it may assume valid text and values without
// cycles. A type with its own marshaler or unmarshaler is responsible for its data.
package exactjson

import "strconv"

// Change describes a part of a value that a conversion does not keep.
type Change struct {
	what, fix string
	path      string // below the root
}

func (c *Change) Error() string { return c.what + " at $" + c.path + "; " + c.fix }

// inMember prepends the name of a member to the path.
func (c *Change) inMember(name string) *Change {
	const maxName = 64
	quoted := strconv.Quote(name[:min(len(name), maxName)])
	c.path = "." + quoted[1:len(quoted)-1] + c.path
	return c
}

// inElement prepends an index to the path.
func (c *Change) inElement(index int) *Change {
	c.path = "[" + strconv.Itoa(index) + "]" + c.path
	return c
}
