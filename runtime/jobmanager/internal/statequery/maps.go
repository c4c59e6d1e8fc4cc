package statequery

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
)

// readableMap decodes a map or a list. b holds alternating keys and values.
func readableMap(kind, value string, b []byte) any {
	type entry struct {
		key   []byte
		value any
	}
	var entries []entry
	for len(b) > 0 {
		key, rest, ok := functions.NextPart(b)
		stored, rest, more := functions.NextPart(rest)
		if !ok || !more {
			break
		}
		entries = append(entries, entry{key, readable(value, stored)})
		b = rest
	}
	if of, _, _ := functions.MapType(kind); of == functions.List {
		slices.SortFunc(entries, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
		list := make([]any, len(entries))
		for i := range entries {
			list[i] = entries[i].value
		}
		return list
	}
	byKey := map[string]any{}
	for _, e := range entries {
		byKey[mapKeyText(kind, e.key)] = e.value
	}
	return byKey
}

// IsCollection reports whether a state type is a map or a list. Such a state is present only if it
// has entries, because its key list can outlive expired ones.
func IsCollection(kind string) bool {
	_, _, ok := functions.MapType(kind)
	return ok
}

// mapKeyText formats a map key. The key of a list entry is its sequence number, not its index.
func mapKeyText(kind string, key []byte) string {
	if of, _, _ := functions.MapType(kind); of == "int64" || of == functions.List {
		if n, ok := functions.ParseMapNumber(key); ok {
			return strconv.FormatInt(n, 10)
		}
	}
	return string(key)
}
