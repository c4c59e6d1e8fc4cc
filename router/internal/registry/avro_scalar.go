package registry

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// scalar writes a value of a type that contains no other type.
func (e *avroEncoder) scalar(t *avroType, v *token) (fit, error) {
	text, isText, isNumber := v.text, v.kind == jsonString, v.kind == jsonNumber
	switch integer := t.kind == avroInt || t.kind == avroLong; {
	case t.kind == avroNull && v.kind == jsonNull:
	case t.kind == avroBoolean && v.kind == jsonBool && text == "true":
		e.out = append(e.out, 1)
	case t.kind == avroBoolean && v.kind == jsonBool:
		e.out = append(e.out, 0)
	case t.kind == avroString && isText:
		e.out = appendAvroBytes(e.out, text)
	case t.kind == avroEnum && isText:
		i, ok := t.index[text]
		if !ok {
			return 0, fmt.Errorf("enum %s has no symbol %.80q", t.name, text)
		}
		e.long(i)
		return fitConverted, nil
	case integer && isNumber:
		return e.integer(t, text)
	case integer && isText && t.logical.unit != 0:
		return e.time(t, text)
	case (t.kind == avroFloat || t.kind == avroDouble) && (isNumber || isText):
		f, err := e.float(t, text)
		if isText {
			f = max(f, fitReinterpreted)
		}
		return f, err
	case t.kind == avroBytes || t.kind == avroFixed:
		return e.bytes(t, v)
	default:
		return 0, mismatch(t, v)
	}
	return fitExact, nil
}

func (e *avroEncoder) inRange(t *avroType, n int64) error {
	if t.kind == avroInt && n != int64(int32(n)) {
		return fmt.Errorf("%d is out of range for an int", n)
	}
	e.out = binary.AppendVarint(e.out, n)
	return nil
}

func (e *avroEncoder) integer(t *avroType, text string) (fit, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil { // 3.0 and 1e3 are integers too
		const int64Digits = 19
		exact, err := parseExact(text)
		if err != nil {
			return 0, err
		}
		wide, err := exact.unscaled(int64Digits, 0)
		if err != nil || !wide.IsInt64() {
			return 0, fmt.Errorf("%.40s is not a whole number in the range of %s", text, t.name)
		}
		n = wide.Int64()
	}
	if t.logical.kind != notLogical && !t.logical.connect {
		return fitReinterpreted, e.inRange(t, n)
	}
	return fitExact, e.inRange(t, n)
}

func (e *avroEncoder) time(t *avroType, text string) (fit, error) {
	switch n, exact, err := t.logical.parseTime(text); {
	case err != nil:
		return 0, err
	case exact:
		return fitConverted, e.inRange(t, n)
	case t.kind == avroLong:
		return fitRounded, e.inRange(t, n)
	default:
		return fitCoarse, e.inRange(t, n)
	}
}

func (e *avroEncoder) float(t *avroType, text string) (fit, error) {
	f, err := strconv.ParseFloat(text, 64)
	single := float64(float32(f))
	if err != nil || t.kind == avroFloat && math.IsInf(single, 0) && !math.IsInf(f, 0) {
		return 0, fmt.Errorf("%.40q is not a number in the range of %s", text, t.name)
	}
	if t.kind == avroDouble {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	} else if e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f))); single != f && !math.IsNaN(f) {
		return fitCoarse, nil
	}
	if !e.ranks {
		return fitExact, nil
	}
	places := -1
	if f == math.Trunc(f) {
		places = 0 // the shortest form of a large integer hides that it was rounded
	}
	want, _ := parseExact(text) // NaN and the infinities fail on both sides
	if got, _ := parseExact(strconv.FormatFloat(f, 'f', places, 64)); got != want {
		return fitRounded, nil
	}
	return fitExact, nil
}

func (e *avroEncoder) bytes(t *avroType, v *token) (f fit, err error) {
	text, isText, isNumber := v.text, v.kind == jsonString, v.kind == jsonNumber
	var b []byte
	switch l := &t.logical; {
	case isText && e.inDefault:
		b, err = latin1(text)
	case (l.kind == logicalDecimal || l.kind == logicalBigDecimal) && (isNumber || isText && !l.connect):
		if b, err = decimalBytes(t, text); isText {
			f = fitReinterpreted
		}
		e.steps -= len(b) / 4
	case l.kind == logicalDuration && v.kind == jsonObject:
		b, err = e.duration(v)
	case !isText:
		err = mismatch(t, v)
	case l.kind == logicalUUID:
		f = fitConverted
		b, err = hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	default:
		f = fitReinterpreted
		b, err = base64.StdEncoding.DecodeString(text)
	}
	switch {
	case err != nil:
	case t.kind == avroBytes:
		e.out = appendAvroBytes(e.out, b)
	case len(b) == t.size:
		e.out = append(e.out, b...)
	default:
		err = fmt.Errorf("got %d bytes, but %s has %d", len(b), t.name, t.size)
	}
	return f, err
}

// latin1 decodes the default of a bytes or fixed field.
func latin1(text string) (b []byte, err error) {
	for _, r := range text {
		if r > math.MaxUint8 {
			return nil, fmt.Errorf("%q is not a byte", r)
		}
		b = append(b, byte(r))
	}
	return b, nil
}

func decimalBytes(t *avroType, text string) ([]byte, error) {
	n, err := parseExact(text)
	if err != nil {
		return nil, err
	}
	l := t.logical
	if l.kind == logicalBigDecimal {
		l.scale = max(-n.exponent, 0)
	}
	switch unscaled, err := n.unscaled(cmp.Or(l.precision, math.MaxInt), l.scale); {
	case err != nil:
		return nil, err
	case t.size > maxDecimalBytes:
		return nil, errDecimalTooLarge
	case l.kind == logicalBigDecimal:
		return binary.AppendVarint(appendAvroBytes(nil, twosComplement(unscaled, 0)), int64(l.scale)), nil
	default:
		return twosComplement(unscaled, t.size), nil
	}
}

func (e *avroEncoder) duration(v *token) (b []byte, err error) {
	names, distinct := []string{"Months", "Days", "Milliseconds"}, len(e.stack.pushSorted(v))
	e.stack.pop(int(v.count))
	e.steps -= int(v.count)
	for _, name := range names {
		m := v.member(name)
		n, err := strconv.ParseUint(m.text, 10, 32)
		if err != nil || m.kind != jsonNumber || distinct != len(names) {
			return nil, errors.New("a duration must have the unsigned integers Months, Days and Milliseconds")
		}
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
	}
	return b, nil
}
