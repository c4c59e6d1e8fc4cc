package values

import (
	"math"
	"math/bits"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// leadingDigits returns how many digits w starts with, and their value. It has no branch, because
// the lengths of numbers are hard to predict (BenchmarkOrders).
func leadingDigits(w uint64) (count int, n uint64) {
	w ^= '0' * ones
	count = bits.TrailingZeros64((w+0x76*ones|w)&highs) / 8
	w = (w << uint(64-8*count) * (10<<8 + 1)) >> 8 & 0x00FF00FF00FF00FF
	w = (w * (100<<16 + 1)) >> 16 & 0x0000FFFF0000FFFF
	return count, w * (10000<<32 + 1) >> 32
}

// eightDigits returns the digits of n < 1e8 as bytes from 0 to 9, the first in the lowest byte.
func eightDigits(n uint64) uint64 {
	w := n/1e4 | n%1e4<<32
	high := w * 10486 >> 20 & 0x7F0000007F // each half divided by 100
	w = high | (w-100*high)<<16
	high = w * 103 >> 10 & 0x000F000F000F000F // each quarter divided by 10
	return high | (w-10*high)<<8
}

// integer stops at a fraction or an exponent, which the caller then declines.
func (d *decoder) integer(t *valueType, at uint64, i int) int {
	if s := d.src; t.size == 8 && s.at(i)-'1' < 9 && i+16 <= cap(s) {
		count, n := leadingDigits(wordAt(s, i))
		if count == 8 {
			more, low := leadingDigits(wordAt(s, i+8))
			count, n = 8+more, n*powerOf10(more)+low
		}
		if count < 16 && i+count <= len(s) {
			putWordAt(d.target(at, 8), 0, n)
			return i + count
		}
	}
	end, n := d.src.integer(t, i)
	d.store(at, t.size, n)
	return end
}

// integer reads a number that fits an integer type.
func (s text) integer(t *valueType, i int) (end int, n uint64) {
	limit := uint64(math.MaxUint64) >> (64 - 8*t.size)
	negative := false
	if t.kind == abi.ValueInt {
		if limit >>= 1; s.at(i) == '-' {
			negative, limit, i = true, limit+1, i+1
		}
	}
	if end, n = s.digits(i); end < 0 || n > limit || s[i] == '0' && end > i+1 {
		return declined, 0
	}
	if end-i > 19 {
		if _, err := strconv.ParseUint(view(s[i:end]), 10, 64); err != nil {
			return declined, 0
		}
	}
	if negative {
		n = -n
	}
	return end, n
}

// float returns the bits of a number, and reports whether the encoder is known to write the same text.
func (d *decoder) float(t *valueType, i int) (end int, raw uint64, same bool) {
	if end, number := d.src.decimal(i); end >= 0 && t.size == 8 {
		f := number.float()
		if same = number.spells(f); same || number.digits < shortDigits {
			if d.src[i] == '-' {
				f = -f
			}
			return end, math.Float64bits(f), same
		}
	}
	f, end := d.slowFloat(int(8*t.size), i)
	if end < 0 {
		return declined, 0, false
	}
	d.checkFloat(f, int(8*t.size), d.src[i:end])
	if t.size == 4 {
		return end, uint64(math.Float32bits(float32(f))), false
	}
	return end, math.Float64bits(f), false
}

// slowFloat reads any number that is within the range of a float.
func (d *decoder) slowFloat(bits, i int) (f float64, end int) {
	end = d.src.number(i)
	if end < 0 {
		return 0, declined
	}
	f, err := strconv.ParseFloat(view(d.src[i:end]), bits)
	if err != nil {
		return 0, declined
	}
	d.spend(costValue)
	if end-i > 24 || math.Abs(f) < 1e-300 && end-i > 5 {
		d.spend(100 * costSlowValue) // strconv may need arbitrary precision
	}
	return f, end
}

// numberText decodes a json.Number, which may be quoted.
func (d *decoder) numberText(at uint64, i int) int {
	quote := ""
	if d.src.at(i) == '"' {
		quote, i = `"`, i+1
	}
	end := d.src.number(i)
	if end >= 0 {
		d.storeWords(at, d.keep(d.src[i:end]), uint64(end-i))
	}
	return d.src.literal(end, quote)
}

func (e *encoder) numberText(s text) {
	switch e.spend(costByte * len(s)); {
	case len(s) == 0:
		e.byte('0')
	case s.number(0) == len(s):
		e.write(view(s))
	default:
		e.failure = abi.ValueDeclined
	}
}

// magnitude splits the bits of an integer into its absolute value and its sign.
func magnitude(t *valueType, raw uint64) (n uint64, negative bool) {
	shift := (64 - 8*t.size) & 63
	if signed := int64(raw<<shift) >> shift; signed < 0 && t.kind == abi.ValueInt {
		return uint64(-signed), true
	}
	return raw, false
}

func (e *encoder) integer(t *valueType, at uint64) {
	n, negative := magnitude(t, e.load(at, t.size))
	if negative {
		e.byte('-')
	}
	e.digits(n)
}

func (e *encoder) digits(n uint64) {
	out := e.out[e.n:]
	if len(out) < 16 || n >= 1e16 {
		e.write(view(strconv.AppendUint(e.scratch[:0], n, 10)))
		return
	}
	first := n
	if n >= 1e8 {
		first = n / 1e8
	}
	w := eightDigits(first)
	zeros := bits.TrailingZeros64(w|1<<56) / 8
	putWordAt(out, 0, (w+'0'*ones)>>(8*zeros))
	if e.n += 8 - zeros; n >= 1e8 {
		putWordAt(out, 8-zeros, eightDigits(n%1e8)+'0'*ones)
		e.n += 8
	}
}

func (e *encoder) float(t *valueType, at uint64) {
	e.spend(costFloat)
	raw := e.load(at, t.size)
	f, low, high := math.Float64frombits(raw), minPlain, 1e21
	if t.size == 4 {
		f, low, high = float64(math.Float32frombits(uint32(raw))), float64(float32(low)), float64(float32(high))
	}
	switch abs := math.Abs(f); {
	case t.size == 8 && e.decimal(f):
	case abs == 0 || abs >= low && abs < high:
		e.appended(strconv.AppendFloat(e.tail(), f, 'f', -1, int(8*t.size)))
	case abs <= math.MaxFloat64:
		b := strconv.AppendFloat(e.scratch[:0], f, 'e', -1, int(8*t.size))
		if last := len(b) - 1; view(b[last-2:last]) == "-0" { // the exponent is not padded
			b = append(b[:last-1], b[last])
		}
		e.write(view(b))
	default:
		e.failure = abi.ValueDeclined
	}
}
