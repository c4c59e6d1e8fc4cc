package deadletter

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// State is the state ID of ledgers, marks and stored letters. No dictionary assigns it, because its
// map entries would collide with functions.DelayedState.
const State = functions.DelayedState &^ functions.MapEntries

// PartBytes is the size of the entries into which a stored letter is split. With its headers, a
// letter can exceed the limit for one value.
const PartBytes = 1 << 20

// LedgerKey returns the key of a group's Ledger. The key of a Mark is its Ref.
func LedgerKey(group functions.KeyGroup) string { return "ledger-" + strconv.Itoa(int(group)) }

// PartKey returns the key of one part of a stored letter, counting from 0.
func PartKey(ref Ref, part int) string { return ref.String() + "/" + strconv.Itoa(part) }

// Group is the decoded State of one key group.
type Group struct {
	Ledger  Ledger
	Marks   map[Ref]Mark
	Letters []Letter // in no order
}

// DecodeGroup decodes one ledger with its marks and letters, from the entries of its Home.
func DecodeGroup(group functions.KeyGroup, entries map[string][]byte) (*Group, error) {
	g := &Group{Marks: map[Ref]Mark{}}
	if err := json.Unmarshal(entries[LedgerKey(group)], &g.Ledger); err != nil {
		return nil, fmt.Errorf("decode the dead-letter ledger of key group %d: %w", group, err)
	}
	for key, value := range entries {
		switch ref, ok := ParseRef(strings.TrimSuffix(key, "/0")); {
		case !ok || ref.Group != group:
		case !ref.Place.InState():
			g.Marks[ref] = Mark(value)
		default:
			var encoded []byte
			for part := 0; entries[PartKey(ref, part)] != nil; part++ {
				encoded = append(encoded, entries[PartKey(ref, part)]...)
			}
			l, err := Decode(encoded)
			if err != nil {
				return nil, fmt.Errorf("dead letter %s: %w", ref, err)
			}
			g.Letters = append(g.Letters, l)
		}
	}
	return g, nil
}

// Decode parses a stored letter, which is encoded like an output record.
func Decode(encoded []byte) (Letter, error) {
	var out router.EgressRecord
	if _, err := router.ParseEgress(encoded, &out); err != nil {
		return Letter{}, err
	}
	return ParseOutput(&out), nil
}

// ParseOutput is Parse for an output record.
func ParseOutput(out *router.EgressRecord) Letter {
	r := router.Record{Key: out.Key, Value: out.Value, Time: out.Time}
	for tag, v := range functions.Exts(out.Ext) {
		if key, value, ok := functions.SplitHeader(v); ok && tag == functions.TagHeader {
			r.Headers = append(r.Headers, router.Header{Key: string(key), Value: value})
		}
	}
	return Parse(r)
}
