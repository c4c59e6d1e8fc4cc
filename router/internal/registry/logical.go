package registry

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

type logicalKind uint8

const (
	notLogical logicalKind = iota
	logicalInstant
	logicalTimeOfDay
	logicalDecimal
	logicalBigDecimal      // Avro bytes that contain the scale
	logicalVariableDecimal // Debezium's record of scale and value
	logicalUUID
	logicalDuration
)

// logical is the meaning of a number or of bytes.
type logical struct {
	kind             logicalKind
	unit             time.Duration
	local            bool // an instant without a time zone
	connect          bool // applies only with Options.Convert
	precision, scale int
}

const (
	day           = 24 * time.Hour
	secondsPerDay = 86400
)

// avroLogicals is keyed by the underlying and the logical type.
var avroLogicals = map[string]logical{
	"int date":                    {kind: logicalInstant, unit: day, local: true},
	"int time-millis":             {kind: logicalTimeOfDay, unit: time.Millisecond},
	"long time-micros":            {kind: logicalTimeOfDay, unit: time.Microsecond},
	"long timestamp-millis":       {kind: logicalInstant, unit: time.Millisecond},
	"long timestamp-micros":       {kind: logicalInstant, unit: time.Microsecond},
	"long timestamp-nanos":        {kind: logicalInstant, unit: time.Nanosecond},
	"long local-timestamp-millis": {kind: logicalInstant, unit: time.Millisecond, local: true},
	"long local-timestamp-micros": {kind: logicalInstant, unit: time.Microsecond, local: true},
	"long local-timestamp-nanos":  {kind: logicalInstant, unit: time.Nanosecond, local: true},
	"bytes decimal":               {kind: logicalDecimal},
	"fixed decimal":               {kind: logicalDecimal},
	"bytes big-decimal":           {kind: logicalBigDecimal},
	"fixed uuid":                  {kind: logicalUUID},
	"fixed duration":              {kind: logicalDuration},
}

// connectLogicals is keyed by the name of a Kafka Connect schema.
var connectLogicals = map[string]logical{
	"io.debezium.time.Date":                   {kind: logicalInstant, unit: day, local: true},
	"io.debezium.time.Timestamp":              {kind: logicalInstant, unit: time.Millisecond},
	"io.debezium.time.MicroTimestamp":         {kind: logicalInstant, unit: time.Microsecond},
	"io.debezium.time.NanoTimestamp":          {kind: logicalInstant, unit: time.Nanosecond},
	"io.debezium.time.Time":                   {kind: logicalTimeOfDay, unit: time.Millisecond},
	"io.debezium.time.MicroTime":              {kind: logicalTimeOfDay, unit: time.Microsecond},
	"io.debezium.time.NanoTime":               {kind: logicalTimeOfDay, unit: time.Nanosecond},
	"io.debezium.data.VariableScaleDecimal":   {kind: logicalVariableDecimal},
	"org.apache.kafka.connect.data.Date":      {kind: logicalInstant, unit: day, local: true},
	"org.apache.kafka.connect.data.Timestamp": {kind: logicalInstant, unit: time.Millisecond},
	"org.apache.kafka.connect.data.Time":      {kind: logicalTimeOfDay, unit: time.Millisecond},
	"org.apache.kafka.connect.data.Decimal":   {kind: logicalDecimal},
}

// connectLogical returns the logical type for the name and parameters of a Connect schema.
func connectLogical(name string, parameters any) logical {
	l, known := connectLogicals[name]
	if l.connect = known; l.kind == logicalDecimal {
		if l.scale, known = asInt(as[object](parameters)["scale"]); !known {
			return logical{}
		}
	}
	return l
}

// effective returns the kind that l has with the current options.
func (o *Output) effective(l *logical) logicalKind {
	if l.connect {
		if o.Convertible = true; !o.options.Convert {
			return notLogical
		}
	}
	return l.kind
}

// logicalInteger writes an integer, or the time that it stands for.
func (o *Output) logicalInteger(n int64, l *logical) {
	switch o.effective(l) {
	case logicalInstant:
		var t time.Time
		if perSecond := int64(time.Second / l.unit); perSecond > 0 {
			t = time.Unix(n/perSecond, n%perSecond*int64(l.unit))
		} else if t = time.Unix(n*secondsPerDay, 0); n != int64(int32(n)) {
			o.fail(fmt.Errorf("date %d is out of range", n))
		}
		o.JSON = append(t.UTC().AppendFormat(append(o.JSON, '"'), time.RFC3339Nano), '"')
	case logicalTimeOfDay: // MySQL allows negative times, and hours above 23
		d := time.Duration(n) * l.unit
		if int64(d/l.unit) != n {
			o.fail(fmt.Errorf("time of day %d is out of range", n))
		}
		if o.raw(`"`); d < 0 {
			o.raw("-")
		}
		if d = d.Abs(); d < 10*time.Hour {
			o.raw("0")
		}
		o.integer(int64(d / time.Hour))
		o.JSON = time.Time{}.Add(d).AppendFormat(o.JSON, `:04:05.999999999"`)
	default:
		o.integer(n)
	}
}

var errDecimalTooLarge = fmt.Errorf("a decimal exceeds the limit of %d bytes or a scale of %d", maxDecimalBytes, maxDecimalScale)

// decimal writes a big-endian two's complement number with all its digits. fractional is false if
// the type holds only integers.
func (o *Output) decimal(unscaled []byte, scale int64, fractional bool) {
	if len(unscaled) > maxDecimalBytes || scale > maxDecimalScale || scale < -maxDecimalScale {
		o.fail(errDecimalTooLarge)
	}
	if !o.spend(len(unscaled)) {
		return
	}
	o.scratch = appendTwosComplement(o.scratch[:0], unscaled)
	digits, negative := bytes.CutPrefix(o.scratch, []byte("-"))
	if negative {
		o.raw("-")
	}
	whole := len(digits) - int(scale) // the number of digits before the point
	if digits = bytes.TrimRight(digits, "0"); len(digits) == 0 {
		whole = 1
	}
	switch {
	case whole <= 0:
		o.raw("0.")
		o.raw(strings.Repeat("0", -whole))
		o.JSON = append(o.JSON, digits...)
	case whole < len(digits):
		o.JSON = append(append(append(o.JSON, digits[:whole]...), '.'), digits[whole:]...)
	default:
		o.JSON = append(o.JSON, digits...)
		o.raw(strings.Repeat("0", whole-len(digits)))
		if fractional {
			o.wholeDouble()
		}
	}
}

func appendTwosComplement(b, number []byte) []byte {
	negative := len(number) > 0 && number[0] >= 0x80
	if len(number) <= 8 {
		var n int64
		if negative {
			n = -1
		}
		for _, c := range number {
			n = n<<8 | int64(c)
		}
		return strconv.AppendInt(b, n, 10)
	}
	n := new(big.Int).SetBytes(number)
	if negative {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(number))))
	}
	return n.Append(b, 10)
}

// twosComplement returns n in at least size bytes.
func twosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	b := twosComplement(new(big.Int).Not(n), size)
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

// exactNumber is digits × 10^exponent. digits has no zero at either end, so equal numbers are ==.
type exactNumber struct {
	negative bool
	digits   string
	exponent int
}

// parseExact differs from big.Rat in that its cost does not depend on the exponent.
func parseExact(text string) (n exactNumber, err error) {
	mantissa, exponent, scientific := strings.Cut(strings.ToLower(text), "e")
	var power int64
	if scientific {
		power, err = strconv.ParseInt(exponent, 10, 24)
	}
	mantissa, n.negative = strings.CutPrefix(strings.TrimPrefix(mantissa, "+"), "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	all := whole + fraction
	if err != nil || all == "" || strings.Trim(all, "0123456789") != "" {
		return n, fmt.Errorf("%.40q is not a number in range", text)
	}
	all = strings.TrimRight(all, "0")
	if n.digits, n.exponent = strings.TrimLeft(all, "0"), int(power)+len(whole)-len(all); n.digits == "" {
		return exactNumber{}, nil
	}
	return n, nil
}

// unscaled returns n × 10^scale, which must be an integer of at most precision digits.
func (n exactNumber) unscaled(precision, scale int) (*big.Int, error) {
	const maxDigits = maxDecimalBytes * 12 / 5 // a byte holds a little more than 2.4 digits
	zeros := n.exponent + scale
	switch {
	case n.digits == "":
		return new(big.Int), nil
	case zeros < 0:
		return nil, fmt.Errorf("the number has more than %d decimal places", scale)
	case len(n.digits)+zeros > precision:
		return nil, fmt.Errorf("the number needs more than %d digits", precision)
	case len(n.digits)+zeros > maxDigits || scale > maxDecimalScale:
		return nil, errDecimalTooLarge
	}
	i, digits := new(big.Int), n.digits+strings.Repeat("0", zeros)
	if small, err := strconv.ParseInt(digits, 10, 64); err == nil {
		i.SetInt64(small)
	} else {
		i.SetString(digits, 10) // parseExact checked the digits
	}
	if n.negative {
		i.Neg(i)
	}
	return i, nil
}

// parseTime converts text to the integer of an instant or a time of day, and reports whether that
// keeps all of its precision.
func (l *logical) parseTime(text string) (n int64, exact bool, err error) {
	if l.kind == logicalTimeOfDay {
		t, err := time.Parse(time.TimeOnly, text)
		if err != nil {
			return 0, false, fmt.Errorf("%.40q is not a time such as 09:30:00", text)
		}
		d := t.Sub(t.Truncate(day))
		return int64(d / l.unit), d%l.unit == 0, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil && l.unit == day {
		t, err = time.Parse(time.DateOnly, text)
	}
	if err != nil {
		return 0, false, fmt.Errorf("%.40q is not a time such as 2026-01-31T09:30:00Z", text)
	}
	if _, offset := t.Zone(); l.local {
		t = t.Add(time.Duration(offset) * time.Second)
	}
	floor := t.Truncate(l.unit)
	switch {
	case l.unit == day:
		return floor.Unix() / secondsPerDay, floor.Equal(t), nil
	case l.unit == time.Nanosecond && (t.Before(time.Unix(0, math.MinInt64)) || t.After(time.Unix(0, math.MaxInt64))):
		return 0, false, errors.New("the time is out of range for nanoseconds")
	}
	return t.Unix()*int64(time.Second/l.unit) + int64(t.Nanosecond())/int64(l.unit), floor.Equal(t), nil
}
