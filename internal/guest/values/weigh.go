package values

// Exceeds reports whether JSON text weighs more than limit, without parsing it. Each object weighs
// object, and each array and comma weighs member.
func Exceeds(text []byte, object, member, limit int) bool {
	if len(text) <= limit/max(object, member) {
		return false
	}
	weight, quoted := 0, false
	for i := 0; i < len(text) && weight <= limit; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			weight += object
		case c == ',' || c == '[':
			weight += member
		}
	}
	return weight > limit
}
