package membudget

// jsonValueBytes is what one decoded value can take: an interface, its share of a growing slice or
// map, a typed copy, and a validation error.
const jsonValueBytes = 256

// JSONCost returns an upper estimate of the memory that decoding text into generic values takes,
// which can be 100 times its size. It allocates nothing, and text need not be valid.
func JSONCost(text []byte) int64 {
	values, quoted := int64(1), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == ',' || c == '[' || c == '{'):
			values++
		}
	}
	return 2*int64(len(text)) + values*jsonValueBytes
}
