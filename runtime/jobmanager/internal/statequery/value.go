package statequery

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/stored"
)

// AgeMillis returns the time since a commit, in milliseconds.
func AgeMillis(committed time.Time) float64 {
	return float64(time.Since(committed).Microseconds()) / 1000
}

// Value returns the API form of a stored state.
func Value(spec functions.StateSpec, present bool, stored []byte) StateValue {
	if spec.Windows != nil {
		return windowValue(spec, stored)
	}
	v := StateValue{Name: spec.Name, Type: spec.Type, Present: present}
	if present {
		v.Value, v.Stored = readable(spec.Type, stored), stored
	}
	return v
}

// readable decodes a stored value for display. Encode is its inverse.
func readable(kind string, b []byte) any {
	if _, value, mapped := functions.MapType(kind); mapped {
		return readableMap(kind, value, b)
	}
	switch {
	case (kind == "int64" || functions.Aggregated(kind)) && len(b) == 8:
		return int64(binary.LittleEndian.Uint64(b))
	case kind == functions.RemoteStateType:
		return readableRemote(b)
	case kind == "string":
		return string(b)
	case kind == "json" && json.Valid(b):
		return json.RawMessage(b)
	}
	return b
}

// RemoteValues unpacks the state of a remote function's address, sorted by name.
func RemoteValues(stored []byte) ([]StateValue, error) {
	var values statefun.Values
	err := values.Decode(stored, time.Now().UnixMilli())
	views := []StateValue{}
	for _, v := range values {
		views = append(views, StateValue{Name: string(v.Name), Type: string(v.Type), Present: true, Value: v.Readable(), Stored: v.Bytes})
	}
	slices.SortFunc(views, func(a, b StateValue) int { return strings.Compare(a.Name, b.Name) })
	return views, err
}

// readableRemote returns a remote function's values by name.
func readableRemote(stored []byte) map[string]any {
	values, err := RemoteValues(stored)
	if err != nil {
		return map[string]any{functions.RemoteState: stored}
	}
	byName := map[string]any{}
	for _, v := range values {
		byName[v.Name] = v.Value
	}
	return byName
}

// Encode converts a value to its stored form. It rejects values that the function could not decode.
func Encode(kind string, form ValueForm, value []byte) ([]byte, error) {
	if functions.Aggregated(kind) {
		kind = "int64"
	}
	if form == FormStored {
		if kind == "int64" && len(value) != 8 {
			return nil, fmt.Errorf("got %d bytes, want 8 (a little-endian int64)", len(value))
		}
		if kind == "json" && !json.Valid(value) {
			return nil, fmt.Errorf("invalid JSON")
		}
		return value, nil
	}
	if form == FormJSON && kind != "int64" && kind != "json" {
		var text string
		if err := json.Unmarshal(value, &text); err != nil {
			return nil, fmt.Errorf("want a JSON string: %w", err)
		}
		value = []byte(text)
	}
	switch kind {
	case "int64":
		n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("want a 64-bit integer: %w", err)
		}
		return binary.LittleEndian.AppendUint64(nil, uint64(n)), nil
	case "string":
		return value, nil
	case "json":
		if !json.Valid(value) {
			return nil, fmt.Errorf("invalid JSON")
		}
		return value, nil
	}
	stored, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(value))
	if err != nil {
		return nil, fmt.Errorf("want base64: %w", err)
	}
	return stored, nil
}

func keyView(key string) KeyView { return KeyView{Key: key, Bytes: BinaryKey(key)} }

// BinaryKey returns the bytes of a key that a JSON string cannot hold, and nil for valid UTF-8.
func BinaryKey(key string) []byte {
	if utf8.ValidString(key) {
		return nil
	}
	return []byte(key)
}

// Item is an entry of a collection or window state.
type Item struct{ Key, Value []byte }

func compareItems(a, b Item) int { return bytes.Compare(a.Key, b.Key) }

// Items decodes the value of a collection or window state, which alternates keys and values. It
// returns them sorted by key, or false if the last one is incomplete.
func Items(value []byte) (items []Item, ok bool) {
	items, ok = unsortedItems(value)
	slices.SortFunc(items, compareItems)
	return items, ok
}

func unsortedItems(value []byte) (items []Item, ok bool) {
	for len(value) > 0 {
		var e Item
		e.Key, value, _ = functions.NextPart(value)
		if e.Value, value, ok = functions.NextPart(value); !ok {
			return items, false
		}
		items = append(items, e)
	}
	return items, true
}

// readableMap decodes a map or a list.
func readableMap(kind, value string, b []byte) any {
	items, _ := unsortedItems(b)
	if of, _, _ := functions.MapType(kind); of == functions.List {
		slices.SortFunc(items, compareItems)
		list := make([]any, len(items))
		for i := range items {
			list[i] = readable(value, items[i].Value)
		}
		return list
	}
	byKey := map[string]any{}
	for _, e := range items {
		byKey[MapKeyText(kind, e.Key)] = readable(value, e.Value)
	}
	return byKey
}

// IsCollection reports whether a state type is a map or a list. Such a state is present only if it
// has entries, because its key list can outlive expired ones.
func IsCollection(kind string) bool {
	_, _, ok := functions.MapType(kind)
	return ok
}

// MapKeyText formats a map key. The key of a list entry is its sequence number, not its index.
func MapKeyText(kind string, key []byte) string {
	if of, _, _ := functions.MapType(kind); of == "int64" || of == functions.List {
		if n, ok := functions.ParseMapNumber(key); ok {
			return strconv.FormatInt(n, 10)
		}
	}
	return string(key)
}

// Collection has the sorted items of one state and key, and one of their entries.
type Collection struct {
	stored.Entry
	Items []Item
}

// Collections gathers items and panes by state and key, in the order of their stored keys.
func Collections(group stored.Group) []*Collection {
	byOwner := map[scopedOwner]*Collection{}
	for e := range group {
		c := byOwner[scopedOwner{int(e.State), string(e.Owner)}]
		if c == nil {
			c = &Collection{Entry: *e}
			byOwner[scopedOwner{int(e.State), string(e.Owner)}] = c
		}
		c.Items = append(c.Items, Item{e.Item, e.Value})
	}
	for _, c := range byOwner {
		slices.SortFunc(c.Items, compareItems)
	}
	return slices.SortedFunc(maps.Values(byOwner), func(a, b *Collection) int {
		return cmp.Or(cmp.Compare(a.State, b.State), bytes.Compare(a.Key, b.Key))
	})
}
