package expr

import (
	"fmt"
	"math"
	"strconv"
	"unsafe"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/weir-run/weir/internal/guest/values"
)

type kind uint8

const (
	other kind = iota // from the fast path: declined. From cel-go: s names the type
	null
	boolean
	integer
	double
	text
	unsigned  // only from cel-go
	decimal   // only from cel-go; s has the digits of a number that no other kind can hold
	binary    // only from cel-go
	timestamp // n is Unix milliseconds
)

// value is a scalar that fits in registers. s may be a view of the current record.
type value struct {
	kind kind
	n    int64
	s    string
}

// maxExact is the magnitude from which a double no longer identifies one integer.
const maxExact = 1 << 53

func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func fromBool(b bool) value {
	if b {
		return value{kind: boolean, n: 1}
	}
	return value{kind: boolean}
}

func fromFloat(f float64) value { return value{kind: double, n: int64(math.Float64bits(f))} }

func (v value) float() float64 {
	if v.kind == integer {
		return float64(v.n)
	}
	return math.Float64frombits(uint64(v.n))
}

func fromCEL(v ref.Val) value {
	switch v := v.(type) {
	case types.Null:
		return value{kind: null}
	case types.Bool:
		return fromBool(bool(v))
	case types.Int:
		return value{kind: integer, n: int64(v)}
	case types.Uint:
		return value{kind: unsigned, n: int64(v)}
	case types.Double:
		return fromFloat(float64(v))
	case exact:
		if v.whole() && math.Abs(float64(v.Double)) < maxExact {
			return fromFloat(float64(v.Double))
		}
		return value{kind: decimal, n: fromFloat(float64(v.Double)).n, s: v.digits}
	case types.String:
		return value{kind: text, s: string(v)}
	case types.Bytes:
		return value{kind: binary, s: string(v)}
	case types.Timestamp:
		return value{kind: timestamp, n: v.UnixMilli()}
	}
	return value{s: v.Type().TypeName()}
}

// fromJSON converts a valid JSON scalar, and declines anything else.
func fromJSON(raw []byte) value {
	if len(raw) == 0 {
		return value{}
	}
	switch raw[0] {
	case '"':
		if values.Verbatim(raw) {
			return value{kind: text, s: view(raw[1 : len(raw)-1])}
		}
	case 't', 'f':
		return fromBool(raw[0] == 't')
	case 'n':
		return value{kind: null}
	case '{', '[':
	default:
		return fromNumber(view(raw))
	}
	return value{}
}

// asDouble converts the value of a field whose type is double.
func asDouble(v value) value {
	switch {
	case v.small():
		return fromFloat(v.float())
	case v.kind == null:
		return v
	}
	return value{}
}

// small reports whether v is a number in the range where doubles can hold every integer.
func (v value) small() bool {
	return (v.kind == integer || v.kind == double) && math.Abs(v.float()) < maxExact
}

func fromNumber(s string) value {
	var n int64
	for i := range len(s) {
		if s[i] == '.' || s[i] > '9' {
			f, _ := strconv.ParseFloat(s, 64) // infinite if out of range
			if math.Abs(f) >= maxExact || rounded(s, f) {
				return value{}
			}
			return fromFloat(f)
		}
		n = n*10 + int64(s[i]-'0')
	}
	if s[0] == '-' || len(s) > 18 {
		return parseInt(s)
	}
	return value{kind: integer, n: n}
}

func parseInt(s string) value {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return value{}
	}
	return value{kind: integer, n: n}
}

func (v value) String() string {
	switch v.kind {
	case null:
		return "null"
	case boolean:
		return strconv.FormatBool(v.n != 0)
	case integer, timestamp:
		return strconv.FormatInt(v.n, 10)
	case unsigned:
		return strconv.FormatUint(uint64(v.n), 10)
	case double:
		return strconv.FormatFloat(v.float(), 'g', -1, 64)
	case decimal:
		return fmt.Sprintf("%.80s", v.s)
	case text, binary:
		return fmt.Sprintf("%.80q", v.s)
	}
	return "a " + v.s
}

func (r Result) mismatch(v value) error {
	return fmt.Errorf("the result is %v, but must be %s", v, r.name)
}

// Bool evaluates a Condition.
func (e *Expr) Bool() (bool, error) {
	v, err := e.eval()
	if err == nil && v.kind != boolean {
		err = Condition.mismatch(v)
	}
	return v.n != 0, err
}

// AppendKey evaluates a Key and appends it to b. Integers become decimal text.
func (e *Expr) AppendKey(b []byte) ([]byte, error) {
	if e.buckets && e.scope.Type.table() {
		defer e.scope.setType(e.scope.setType(nil))
	}
	key, err := e.appendKey(b)
	if err != nil && e.scope.Type.table() {
		// A fraction cannot be a key, so value.id / value.size on number columns means integer division.
		defer e.scope.setType(e.scope.setType(nil))
		if whole, failure := e.appendKey(b); failure == nil {
			key, err = whole, nil
		}
	}
	return key, err
}

func (e *Expr) appendKey(b []byte) ([]byte, error) {
	v, err := e.eval()
	if err != nil {
		return b, err
	}
	switch v.kind {
	case text, binary:
		return append(b, v.s...), nil
	case integer:
		return strconv.AppendInt(b, v.n, 10), nil
	case decimal:
		if isInteger(v.s) {
			return append(b, v.s...), nil
		}
	case boolean, unsigned:
		return append(b, v.String()...), nil
	case double:
		if f := v.float(); f == math.Trunc(f) && math.Abs(f) < maxExact {
			return strconv.AppendInt(b, int64(f), 10), nil
		}
	}
	return b, Key.mismatch(v)
}
