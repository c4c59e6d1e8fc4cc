package registry

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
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
	StripLength bool // see Output.StartsWithLength
}

// Output receives a decoded value. Each use overwrites the last one and reuses its memory.
type Output struct {
	JSON  []byte
	Names []router.Header
	// Type marks the doubles that even typed JSON does not show. It is usually nil.
	Type *expr.Type
	// WholeDoubles and Convertible report whether Typed and Convert affect this value.
	WholeDoubles, Convertible bool
	// StartsWithLength reports whether data of the Avro schema "bytes" starts with the length of the
	// rest. Weir 0.2.0 wrote such a prefix, but other data can start that way by chance.
	StartsWithLength bool

	options         Options
	err             error // the first failure
	steps, maxSteps int
	headerBytes     int
	path            []segment
	members         []member    // of all open objects
	wire            []wireValue // of all open Protobuf messages
	ends            []int       // of the fields of all open Avro records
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
		wire: o.wire[:0], ends: o.ends[:0], options: options, maxSteps: options.MaxBytes + stepsPerByte*inputBytes,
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
	if n > o.options.MaxBytes-len(o.JSON) {
		o.fail(tooLargeError(o.options.MaxBytes))
	}
	return o.err == nil
}

type tooLargeError int

func (limit tooLargeError) Error() string {
	return fmt.Sprintf("the value has more than %d bytes as JSON (invalid.maxBytes)", int(limit))
}

func (o *Output) raw(s string)    { o.JSON = append(o.JSON, s...) }
func (o *Output) integer(n int64) { o.JSON = strconv.AppendInt(o.JSON, n, 10) }

func (o *Output) binary(b []byte) {
	if o.fits(len(b)) {
		o.JSON = append(base64.StdEncoding.AppendEncode(append(o.JSON, '"'), b), '"')
	}
}

// text writes a string as encoding/json does without HTML escaping, but refuses invalid UTF-8.
func (o *Output) text(s []byte) {
	o.raw(`"`)
	for len(s) > 0 && o.fits(len(s)) {
		n := plainPrefix(s)
		if o.JSON, s = append(o.JSON, s[:n]...), s[n:]; len(s) == 0 {
			break
		}
		r, n := utf8.DecodeRune(s)
		switch short := strings.IndexByte("\"\\\b\f\n\r\t", s[0]); {
		case short >= 0:
			o.JSON = append(o.JSON, '\\', `"\bfnrt`[short])
		case n == 1 && r == utf8.RuneError:
			o.fail(fmt.Errorf("a string is not valid UTF-8 at %.16q; fix the producer, or read the field as bytes", s))
		case n == 1 || r == '\u2028' || r == '\u2029':
			o.JSON = fmt.Appendf(o.JSON, `\u%04x`, r)
		default:
			o.JSON = append(o.JSON, s[:n]...)
		}
		s = s[n:]
	}
	o.raw(`"`)
}

// plainPrefix returns the number of leading ASCII bytes that need no escape.
func plainPrefix(s []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(s); n += 8 {
		w := binary.LittleEndian.Uint64(s[n:])
		if (w|(w-ones*' ')|((w^ones*'"')-ones)|((w^ones*'\\')-ones))&highBits != 0 {
			break
		}
	}
	for n < len(s) && s[n] >= ' ' && s[n] < utf8.RuneSelf && s[n] != '"' && s[n] != '\\' {
		n++
	}
	return n
}

// memberKey returns the text before a member's value.
func memberKey(name []byte) []byte {
	o := Output{options: Options{MaxBytes: math.MaxInt}}
	o.text(name)
	return append(o.JSON, ':')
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
	case bits == 64 && abs < 1e9 && f != math.Trunc(f) && math.RoundToEven(abs*1e6)/1e6 == abs:
		o.millionths(f)
	default:
		if o.JSON = strconv.AppendFloat(o.JSON, f, 'f', -1, bits); f == math.Trunc(f) {
			o.wholeDouble()
		}
	}
}

// millionths writes a fraction that has at most 6 decimal places and 15 digits, such as a price. No
// two such decimals are the same double, so this is its shortest form (BenchmarkCodec).
func (o *Output) millionths(f float64) {
	if f < 0 {
		o.raw("-")
	}
	n := int64(math.RoundToEven(math.Abs(f) * 1e6))
	o.integer(n / 1e6)
	b := append(o.JSON, '.')
	for rest := uint32(n % 1e6); rest > 0; rest = rest % 1e5 * 10 {
		b = append(b, byte('0'+rest/1e5))
	}
	o.JSON = b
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
	if !sorted {
		o.reorder(first)
	}
	o.members = o.members[:first]
	o.close('}')
}

// reorder sorts the text of the open object's members.
func (o *Output) reorder(first int) {
	if members := o.members[first:]; o.spend((len(o.JSON) - members[0].start) / copiedPerStep) {
		start := members[0].start
		slices.SortStableFunc(members, func(a, b member) int { return bytes.Compare(a.name, b.name) })
		o.scratch, o.JSON = append(o.scratch[:0], o.JSON[start:]...), o.JSON[:start]
		for i, m := range members {
			if i+1 == len(members) || !bytes.Equal(m.name, members[i+1].name) {
				o.JSON = append(o.JSON, o.scratch[m.start-start:m.end-start]...)
			}
		}
	}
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
