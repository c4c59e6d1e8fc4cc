package values

import (
	"math"
	"math/bits"
)

// This file converts floats that are written without an exponent. In that range, 128-bit integers
// are exact, and take less than half the time of strconv (BenchmarkMix/state/stats).

const (
	// shortDigits is the limit below which digits always survive conversion to a float64.
	shortDigits = 1e15
	maxPlaces   = 22
	// encoding/json writes an exponent below minPlain.
	minPlain = 1e-6
)

var powersOf5 = func() (powers [maxPlaces + 1]uint64) {
	powers[0] = 1
	for i := range maxPlaces {
		powers[i+1] = 5 * powers[i]
	}
	return powers
}()

// powerOf10 overflows if n is above 19.
func powerOf10(n int) uint64 { return powersOf5[n] << (n & 63) }

// decimal is the number digits / 10^places.
type decimal struct {
	digits uint64
	places int
}

// decimal reads the magnitude of a number. It declines an exponent, and digits that may not fit.
func (s text) decimal(i int) (end int, d decimal) {
	if s.at(i) == '-' {
		i++
	}
	end, d.digits = s.digits(i)
	if end < 0 || end > i+18 || s[i] == '0' && end > i+1 {
		return declined, d
	}
	if s.at(end) == '.' {
		end++
		for count := 8; count == 8; end += count {
			if end+8 > cap(s) {
				return declined, d
			}
			var n uint64
			count, n = leadingDigits(wordAt(s, end))
			if d.digits >= powerOf10(18-count) || d.places+count > maxPlaces {
				return declined, d
			}
			d = decimal{d.digits*powerOf10(count) + n, d.places + count}
		}
		if d.places == 0 || end > len(s) {
			return declined, d
		}
	}
	if s.at(end)|0x20 == 'e' {
		return declined, d
	}
	return end, d
}

// float returns the nearest float64.
func (d decimal) float() float64 {
	n, divisor, exponent := d.digits, powersOf5[d.places], -d.places
	f := float64(int64(n)) / float64(int64(divisor)) // correctly rounded if both are exact
	if n > 1<<53 {
		// The quotient has 62 or 63 bits. Its last one records a remainder, which breaks a tie.
		up, down := bits.LeadingZeros64(n)-2, bits.LeadingZeros64(divisor)
		quotient, remainder := bits.Div64(n<<(up&63), 0, divisor<<(down&63))
		f, exponent = float64(int64(quotient|min(remainder, 1))), exponent+down-up-64
	}
	return f * math.Float64frombits(uint64(1023+exponent)<<52)
}

// shortest returns the decimal with the fewest nonzero places that is read as f, and of those the
// nearest. It has 16 or 17 digits, or is zero if f is not between minPlain and 2^52.
func shortest(f float64) decimal {
	if !(f >= minPlain && f < 1<<52) {
		return decimal{}
	}
	// f is mantissa / 2^scale. With these places, adjacent floats differ by 1 to 10 in the last one,
	// so at most one multiple of 10 is read as f.
	mantissa, scale := math.Float64bits(f)&(1<<52-1)|1<<52, 1075-int(math.Float64bits(f)>>52)
	places := scale*78913>>18 + 1 // the factor is log10(2)
	spacing, shift := powersOf5[places], uint(scale-places)&63
	high, low := bits.Mul64(mantissa, spacing)
	n, one := high<<(64-shift)|low>>shift, uint64(1)<<shift
	rest := low & (one - 1)
	switch above := n%10*one + rest; {
	case 2*above < spacing:
		n -= n % 10
	case 2*(10*one-above) < spacing:
		n += 10 - n%10
	case 2*rest+n&1 > one: // a tie goes to the even digit
		n++
	}
	return decimal{n, places}
}

// spells reports whether f, which is d.float(), is written as d.
func (d decimal) spells(f float64) bool {
	if d.places > 0 && (d.digits%10 == 0 || f < minPlain) {
		return false
	}
	if d.digits < shortDigits {
		return true
	}
	written := shortest(f)
	return written == d || written == decimal{10 * d.digits, d.places + 1}
}

// decimal writes f, and reports false if it is out of the range of shortest or may not fit.
func (e *encoder) decimal(f float64) bool {
	const room = 48
	d, whole := shortest(math.Abs(f)), uint64(int64(math.Abs(f)))
	if d.digits == 0 && f != 0 || len(e.out)-e.n < room {
		return false
	}
	if math.Signbit(f) {
		e.byte('-')
	}
	e.digits(whole)
	fraction := d.digits - whole*powerOf10(d.places)
	if fraction == 0 {
		return true
	}
	out, n := e.out[e.n:], 1
	le.PutUint64(out, '0'*ones-'0'+'.')
	if d.places > 16 {
		n += d.places - 16
		out[n-1] += byte(fraction / 1e16)
		fraction %= 1e16
	} else {
		fraction *= powerOf10(16 - d.places)
	}
	last := eightDigits(fraction / 1e8)
	le.PutUint64(out[n:], last+'0'*ones)
	if low := fraction % 1e8; low != 0 {
		last, n = eightDigits(low), n+8
		le.PutUint64(out[n:], last+'0'*ones)
	}
	e.n += n + 8 - bits.LeadingZeros64(last)/8
	return true
}
