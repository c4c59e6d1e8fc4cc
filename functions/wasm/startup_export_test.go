package wasm

// StartWithin repeats the first run of a module, whose bytes are b, with other limits.
func (m *Module) StartWithin(b []byte, limits Limits) error {
	decoded, _ := decode(b)
	limits.belt = trialBelt
	var t trial
	t.Standard = m.Standard
	return t.try(unbounded, m.program, decoded, limits.withDefaults())
}
