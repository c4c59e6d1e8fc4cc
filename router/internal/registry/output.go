package registry

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
)

const (
	// NameHeader holds the full name of a value's Avro record or Protobuf message. For a record in a
	// nested union, the record's JSON Pointer follows the header's name.
	NameHeader = "weir_type"
	nameMember = "@type"
)

// Options selects the form of the JSON.
type Options struct {
	MaxBytes    int
	Convert     bool // convert the logical types of Debezium and Kafka Connect
	InlineNames bool // write record names as members, in place of the headers of nested records
	Typed       bool // write a whole double as 3.0, so that expressions see its type
}

// Output receives a decoded value. Each use overwrites the last one and reuses its memory.
type Output struct {
	JSON  []byte
	Names []router.Header
	// Type marks the doubles that even typed JSON does not show. It is usually nil.
	Type *expr.Type
	// WholeDoubles and Convertible report whether Typed and Convert affect this value.
	WholeDoubles, Convertible bool

	options         Options
	err             error // the first failure
	steps, maxSteps int
	headerBytes     int
	path            []segment
	members         []member // of all open objects
	scratch         []byte
}

// segment is an array index, or a member name if index is negative.
type segment struct {
	name  []byte
	index int
}

// member locates `"name":value,` in the JSON.
type member struct {
	name       []byte
	start, end int
}

func (o *Output) reset(options Options, inputBytes int) {
	*o = Output{
		JSON: o.JSON[:0], Names: o.Names[:0], path: o.path[:0], members: o.members[:0], scratch: o.scratch,
		options: options, maxSteps: options.MaxBytes + stepsPerByte*inputBytes,
	}
}

// Cost measures the time and memory that the last value took, in about bytes.
func (o *Output) Cost() int { return len(o.JSON) + o.headerBytes + o.steps }

func (o *Output) fail(err error) {
	if o.err == nil {
		o.err = err
	}
}

// spend counts work that is about to be done, and reports whether decoding may continue.
func (o *Output) spend(steps int) bool {
	if o.steps += steps; o.steps > o.maxSteps {
		o.fail(errTooManySteps)
	}
	return o.fits(0)
}

// fits reports whether decoding may continue with n more bytes of JSON.
func (o *Output) fits(n int) bool {
	if o.err == nil && n > o.options.MaxBytes-len(o.JSON) {
		o.err = fmt.Errorf("the value has more than %d bytes as JSON (invalid.maxBytes)", o.options.MaxBytes)
	}
	return o.err == nil
}

func (o *Output) raw(s string)    { o.JSON = append(o.JSON, s...) }
func (o *Output) integer(n int64) { o.JSON = strconv.AppendInt(o.JSON, n, 10) }

func (o *Output) binary(b []byte) {
	if o.fits(len(b)) {
		o.JSON = append(base64.StdEncoding.AppendEncode(append(o.JSON, '"'), b), '"')
	}
}

// text writes a string as encoding/json does without HTML escaping.
func (o *Output) text(s []byte) {
	o.raw(`"`)
	for len(s) > 0 && o.fits(len(s)) {
		n := 0
		for n < len(s) && s[n] >= ' ' && s[n] < utf8.RuneSelf && s[n] != '"' && s[n] != '\\' {
			n++
		}
		if o.JSON, s = append(o.JSON, s[:n]...), s[n:]; len(s) == 0 {
			break
		}
		r, n := utf8.DecodeRune(s)
		switch short := strings.IndexByte("\"\\\b\f\n\r\t", s[0]); {
		case short >= 0:
			o.JSON = append(o.JSON, '\\', `"\bfnrt`[short])
		case n == 1 || r == '\u2028' || r == '\u2029':
			o.JSON = fmt.Appendf(o.JSON, `\u%04x`, r)
		default:
			o.JSON = append(o.JSON, s[:n]...)
		}
		s = s[n:]
	}
	o.raw(`"`)
}

// float writes a finite number as encoding/json does, and any other as a string.
func (o *Output) float(f float64, bits int) {
	small, large := 1e-6, 1e21
	if bits == 32 {
		small, large = float64(float32(small)), float64(float32(large))
	}
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		o.nonFinite(`"NaN"`)
	case math.IsInf(f, 1):
		o.nonFinite(`"Infinity"`)
	case math.IsInf(f, -1):
		o.nonFinite(`"-Infinity"`)
	case f != 0 && (abs < small || abs >= large):
		o.JSON = strconv.AppendFloat(o.JSON, f, 'e', -1, bits)
		if n := len(o.JSON); string(o.JSON[n-3:n-1]) == "-0" { // e-07
			o.JSON = append(o.JSON[:n-2], o.JSON[n-1])
		}
	default:
		if o.JSON = strconv.AppendFloat(o.JSON, f, 'f', -1, bits); f == math.Trunc(f) {
			o.wholeDouble()
		}
	}
}

func (o *Output) wholeDouble() {
	if o.WholeDoubles = true; o.options.Typed {
		o.raw(".0")
	}
}

// nonFinite writes a double that JSON lacks, and marks its path in Type.
func (o *Output) nonFinite(quoted string) {
	o.raw(quoted)
	if o.Type == nil {
		o.Type = &expr.Type{}
	}
	t := o.Type
	for _, s := range o.path {
		if !o.spend(1 + len(s.name)/copiedPerStep) {
			return
		}
		if s.index < 0 {
			t.Elem = cmp.Or(t.Elem, expr.Marked) // for the other members
			t = memberType(t, string(s.name))
		} else {
			t = elementType(t)
		}
	}
	t.Double = true
}

// open starts an object, and returns the argument for closeObject.
func (o *Output) open() int {
	o.raw("{")
	return len(o.members)
}

func (o *Output) beginMember(name []byte) {
	o.members = append(o.members, member{name: name, start: len(o.JSON)})
	o.path = append(o.path, segment{name, -1})
	o.text(name)
	o.raw(":")
}

func (o *Output) endMember() {
	o.endElement()
	o.members[len(o.members)-1].end = len(o.JSON)
}

func (o *Output) textMember(name string, value []byte) {
	o.beginMember([]byte(name))
	o.text(value)
	o.endMember()
}

func (o *Output) beginElement(index int) { o.path = append(o.path, segment{index: index}) }

func (o *Output) endElement() {
	o.path = o.path[:len(o.path)-1]
	o.raw(",")
}

// close ends an array or object, in place of the comma after its last element.
func (o *Output) close(bracket byte) { o.JSON = append(bytes.TrimSuffix(o.JSON, []byte(",")), bracket) }

// closeObject sorts the members by name, so that equal values have equal JSON. If a name is
// repeated, the last value wins.
func (o *Output) closeObject(first int) {
	members, sorted := o.members[first:], true
	for i := 1; i < len(members) && sorted; i++ {
		sorted = bytes.Compare(members[i-1].name, members[i].name) < 0
	}
	if !sorted && o.spend((len(o.JSON)-members[0].start)/copiedPerStep) {
		start := members[0].start
		slices.SortStableFunc(members, func(a, b member) int { return bytes.Compare(a.name, b.name) })
		o.scratch, o.JSON = append(o.scratch[:0], o.JSON[start:]...), o.JSON[:start]
		for i, m := range members {
			if i+1 == len(members) || !bytes.Equal(m.name, members[i+1].name) {
				o.JSON = append(o.JSON, o.scratch[m.start-start:m.end-start]...)
			}
		}
	}
	o.members = o.members[:first]
	o.close('}')
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// name reports the type of the record at the current path.
func (o *Output) name(fullName []byte) {
	key := NameHeader
	if len(o.path) > 0 {
		b := append(o.scratch[:0], key...)
		for _, s := range o.path {
			if b = append(b, '/'); s.index < 0 {
				b = append(b, pointerEscapes.Replace(string(s.name))...)
			} else {
				b = strconv.AppendInt(b, int64(s.index), 10)
			}
		}
		key, o.scratch = string(b), b
	}
	if o.headerBytes += len(key) + len(fullName); o.headerBytes > maxHeaderBytes || len(key) > maxHeaderNameBytes {
		o.fail(fmt.Errorf("the %s headers of the value are too large; set recordNames: inline", NameHeader))
	}
	o.Names = append(o.Names, router.Header{Key: key, Value: fullName})
}
