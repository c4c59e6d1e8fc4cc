// Package readback finds what a module loses of a value, from the value as the module encodes it after
// decoding it. That is its echo.
package readback

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/shape"
)

// A Difference is one way in which a version fails to keep a value.
type Difference struct {
	Kind  string // of a deployplan.Loss
	Field string // a path such as $.items[].price
}

// PartOf reports whether d is another difference, or lies within a field that the other leaves unread.
func (d Difference) PartOf(other Difference) bool {
	rest, within := strings.CutPrefix(d.Field, other.Field)
	return d == other || other.Kind == deployplan.LossUnread && within && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// Envelope starts a message in which the TypeScript SDK of edition 2 keeps values that JSON lacks.
const Envelope = `{"$weir":"Message",`

// untyped is the echo of a module that cannot tell which fields its code reads.
const untyped = "untyped"

// Result is the outcome of Compare.
type Result struct {
	Found   []Difference
	Opaque  bool // the value is not JSON, or the module has no schema for it
	Partial bool // a limit has ended the tests of fields

	unechoed bool // so no change could be seen
}

// Compare compares a value with its echo. See comparison for message and send.
func Compare(value, echo []byte, message bool, send func(value []byte) (echo []byte, ok bool)) Result {
	if bytes.Equal(value, echo) || !message && repeats(echo, value) {
		return Result{}
	}
	if string(echo) == untyped {
		return Result{Opaque: true}
	}
	if message {
		value, send = unwrap(value, send)
	}
	c := comparison{message: message, send: send}
	c.stored = parseJSON(value)
	if c.stored == (absent{}) {
		return Result{Opaque: true}
	}
	echoed := parseJSON(echo)
	c.compare(c.stored, echoed, "$")
	return Result{Found: c.found, Partial: c.exhausted(), unechoed: echoed == absent{}}
}

// unwrap returns the document in a message with an Envelope, and a function that sends such documents.
func unwrap(message []byte, send func([]byte) ([]byte, bool)) ([]byte, func([]byte) ([]byte, bool)) {
	var envelope struct{ Value string }
	if !bytes.HasPrefix(message, []byte(Envelope)) || json.Unmarshal(message, &envelope) != nil {
		return message, send
	}
	return []byte(envelope.Value), func(document []byte) ([]byte, bool) {
		return send(fmt.Appendf(nil, `%s"value":%s}`, Envelope, encodeJSON(string(document))))
	}
}

// HoldsDefault reports whether a module reads a value the same without the fields at path. See
// comparison for send.
func HoldsDefault(value []byte, path string, send func(value []byte) (echo []byte, ok bool)) bool {
	value, send = unwrap(value, send)
	fields := shape.Values(value, path)
	if len(fields) == 0 {
		return false
	}
	with, ok := send(value)
	if !ok || len(with) == 0 || string(with) == untyped {
		return false
	}
	with = bytes.Clone(with)
	without, ok := send(shape.Without(value, path))
	if !ok || !sameEcho(with, without) {
		return false
	}
	// An encoder may omit a zero. Any other field must be in the echo, or it may be read unseen.
	return allZero(fields) || len(shape.Values(with, path)) > 0
}

func allZero(fields [][]byte) bool {
	return !slices.ContainsFunc(fields, func(field []byte) bool { return !isZero(parseJSON(field)) })
}

// sameEcho ignores the order of members and of array items.
func sameEcho(a, b []byte) bool {
	contains := func(a, b []byte) bool {
		r := Compare(b, a, false, func([]byte) ([]byte, bool) { return nil, true })
		return !r.Opaque && len(r.Found) == 0
	}
	return contains(a, b) && len(b) > 0 && contains(b, a)
}

// comparison compares a stored JSON document with a module's echo of it.
//
// A field that the echo lacks is not always lost: the encoder may omit zeros, or the decoder may know
// the field by two names. So the comparison asks the module. It replaces the field's value with the
// probe and sends the document again. If the module reads the field, it rejects the probe or echoes it.
// The same test finds the unread fields of a message for which there is no echo.
type comparison struct {
	stored any
	// send returns the module's echo of a document, or false if the module rejects it.
	send func(document []byte) (echo []byte, ok bool)
	// message is set if the document is never written back, so that its decoder may convert it freely.
	message bool

	probed int // bytes
	found  []Difference
}

const (
	probeMark = "weir-probe"
	// probe fits no specific type. An untyped field either keeps it, or refuses to round its number.
	probe = `["` + probeMark + `",0.1234567890123456789012345678901,{}]`
	// maxProbed limits the bytes that are sent to test the fields of one document. Each probe counts
	// at least minProbe.
	maxProbed, minProbe = 4 << 20, 1 << 10
	// maxDifferences limits those of one document, whose fields may be the keys of a large map.
	maxDifferences = 256
)

// absent stands for a part of a document that has no echo.
type absent struct{}

// parseJSON returns absent if text is not JSON.
func parseJSON(text []byte) (document any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&document) != nil || len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return absent{}
	}
	return document
}

func encodeJSON(document any) []byte {
	text, _ := json.Marshal(document) // it was parsed from JSON
	return text
}

// exhausted reports whether a limit has ended the tests of fields.
func (c *comparison) exhausted() bool { return c.probed >= maxProbed || len(c.found) == maxDifferences }

func (c *comparison) add(kind, field string) {
	if d := (Difference{kind, field}); len(c.found) < maxDifferences && !slices.Contains(c.found, d) {
		c.found = append(c.found, d)
	}
}

func (c *comparison) compare(stored, echo any, path string) {
	stored, echo = withoutSingleTag(stored, echo)
	object, isObject := stored.(map[string]any)
	array, isArray := stored.([]any)
	echoedObject, sameObject := echo.(map[string]any)
	echoedArray, sameArray := echo.([]any)
	switch {
	case isObject && sameObject:
		c.compareObjects(object, echoedObject, path)
	case isArray && sameArray && len(array) == len(echoedArray):
		c.compareArrays(array, echoedArray, path+"[]")
	case echo != absent{}:
		if isObject || isArray || !sameScalar(stored, echo) {
			c.add(deployplan.LossChanged, path)
		}
		if c.message { // a conversion need not read every field
			c.compare(stored, absent{}, path)
		}
	case isObject:
		c.compareObjects(object, nil, path)
	case isArray:
		for _, item := range array {
			c.compare(item, absent{}, path+"[]")
		}
	}
}

// withoutSingleTag unwraps a value that TypeScript has tagged on one side only, such as a Date that a
// schema can restore from its string.
func withoutSingleTag(a, b any) (any, any) {
	tagA, _ := a.(map[string]any)
	tagB, _ := b.(map[string]any)
	switch inA, inB := tagA["$weir"] != nil, tagB["$weir"] != nil; {
	case inA && !inB:
		return tagA["value"], b
	case inB && !inA:
		return a, tagB["value"]
	}
	return a, b
}

// compareObjects takes a nil echo if the object has none.
func (c *comparison) compareObjects(stored, echo map[string]any, path string) {
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		field := path + shape.Segment(name)
		echoed, kept := echo[name]
		switch {
		case kept:
			c.compare(stored[name], echoed, field)
		case c.exhausted() && echo == nil: // there is no sign of a loss
		case c.exhausted() || slices.Contains(c.found, Difference{deployplan.LossUnread, field}) || !c.reads(stored, name):
			c.add(deployplan.LossUnread, field)
		default:
			if echo != nil && !c.message && c.discards(stored, name) {
				c.add(deployplan.LossUnread, field)
			}
			c.compare(stored[name], absent{}, field)
		}
	}
}

// reads reports whether the module reads a member of an object within c.stored.
func (c *comparison) reads(object map[string]any, name string) bool {
	original := object[name]
	object[name] = json.RawMessage(probe)
	document := encodeJSON(c.stored)
	object[name] = original
	c.probed += max(len(document), minProbe)
	echo, ok := c.send(document)
	return !ok || bytes.Contains(echo, []byte(probeMark))
}

// discards reports whether the echo is the same without a member that the module decodes, as if two
// names lead to one field. That says nothing about a zero, which an encoder may omit.
func (c *comparison) discards(object map[string]any, name string) bool {
	original := object[name]
	if isZero(original) {
		return false
	}
	with, _ := c.send(encodeJSON(c.stored))
	with = bytes.Clone(with)
	delete(object, name)
	without, ok := c.send(encodeJSON(c.stored))
	object[name] = original
	return ok && bytes.Equal(with, without)
}

func isZero(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		return !slices.ContainsFunc(slices.Collect(maps.Values(value)), func(member any) bool { return !isZero(member) })
	case []any:
		return len(value) == 0
	}
	return value == nil || value == false || value == "" || value == "0001-01-01T00:00:00Z" || sameScalar(value, json.Number("0"))
}

// compareArrays accepts another order of the same items, because a set has no stable order.
func (c *comparison) compareArrays(stored, echo []any, path string) {
	earlier := len(c.found)
	changesItems := func(stored, echo []any) bool {
		for i := range stored {
			c.compare(stored[i], echo[i], path)
		}
		return slices.ContainsFunc(c.found[earlier:], func(d Difference) bool { return d.Kind == deployplan.LossChanged })
	}
	if !changesItems(stored, echo) {
		return
	}
	inOrder := c.found
	c.found = slices.Clone(c.found[:earlier])
	if changesItems(sortedItems(stored), sortedItems(echo)) {
		c.found = inOrder
	}
}

func sortedItems(items []any) []any {
	type item struct {
		text  string
		value any
	}
	encoded, sorted := make([]item, len(items)), make([]any, len(items))
	for i, value := range items {
		encoded[i] = item{string(encodeJSON(value)), value}
	}
	slices.SortFunc(encoded, func(a, b item) int { return strings.Compare(a.text, b.text) })
	for i := range encoded {
		sorted[i] = encoded[i].value
	}
	return sorted
}

// sameScalar compares numbers by their exact value, so 1.0 equals 1.
func sameScalar(stored, echo any) bool {
	a, _ := stored.(json.Number)
	b, _ := echo.(json.Number)
	if a == "" || b == "" || a == b || hugeExponent.MatchString(string(a+" "+b)) {
		return stored == echo
	}
	x, _ := new(big.Rat).SetString(string(a))
	y, _ := new(big.Rat).SetString(string(b))
	return x != nil && y != nil && x.Cmp(y) == 0
}

// hugeExponent matches a number that is too costly to expand.
var hugeExponent = regexp.MustCompile(`[eE][+-]?\d{4}`)
