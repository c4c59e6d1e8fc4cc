package postgresio

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// timeLayouts are accepted besides RFC 3339. Other spellings would depend on DateStyle.
var timeLayouts = []string{
	time.DateOnly, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02T15:04Z07:00",
	"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
}

func parseTime(text []byte) (t time.Time, zoned, ok bool) {
	if len(text) > len(time.DateTime) && t.UnmarshalText(text) == nil {
		return t, true, true
	}
	normal := strings.Replace(strings.ToUpper(string(text)), " ", "T", 1)
	normal = strings.Replace(strings.Replace(normal, " ", "", 1), "UTC", "Z", 1)
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, normal); err == nil {
			return t, strings.Contains(layout, "Z"), true
		}
	}
	return t, false, false
}

// distantTime matches PostgreSQL's text for the years that RFC 3339 lacks.
var distantTime = regexp.MustCompile(`^(\d{4,7})(-.*?)( BC)?$`)

// parseDistantTime relies on the calendar repeating every 400 years.
func parseDistantTime(text []byte) (t time.Time, zoned, ok bool) {
	parts := distantTime.FindSubmatch(text)
	if parts == nil {
		return t, false, false
	}
	written, _ := strconv.Atoi(string(parts[1])) // at most 7 digits
	year := written
	if parts[3] != nil {
		year = 1 - written
	}
	near := 2000 + year%400
	t, zoned, ok = parseTime(fmt.Appendf(nil, "%d%s", near, parts[2]))
	_, offset := t.Zone() // without the local zone's history
	return t.In(time.FixedZone("", offset)).AddDate(year-near, 0, 0), zoned, ok && written > 0
}

// The limits of PostgreSQL.
var (
	firstTime       = time.Date(-4713, 11, 24, 0, 0, 0, 0, time.UTC)
	endOfTimestamps = time.Date(294277, 1, 1, 0, 0, 0, 0, time.UTC)
	endOfDates      = time.Date(5874898, 1, 1, 0, 0, 0, 0, time.UTC)
)

// appendBC formats a time before the year 1. layout follows the year.
func appendBC(dst []byte, t time.Time, layout string) []byte {
	return fmt.Appendf(dst, "%04d%s BC", 1-t.Year(), t.Format(layout))
}

// secondDigits returns the number of fractional digits that a time column keeps.
func (c *column) secondDigits() int { return min(c.Typmod&0xFFFF, 6) }

// roundsTime reports whether the last fraction in text has more digits than the column.
func (c *column) roundsTime(text []byte) bool {
	point := max(bytes.LastIndexByte(text, '.'), bytes.LastIndexByte(text, ','))
	for i := point + 1; point >= 0 && i < len(text) && text[i]-'0' < 10; i++ {
		if text[i] != '0' && i-point > c.secondDigits() {
			return true
		}
	}
	return false
}

func appendTimestamp(c *column, dst, text []byte, _ bool) ([]byte, error) {
	if string(text) == "infinity" || string(text) == "-infinity" {
		return append(dst, text...), nil
	}
	t, zoned, ok := parseTime(text)
	inRange := t.UTC().Year() >= 1
	if !ok {
		t, zoned, ok = parseDistantTime(text)
		inRange = !t.Before(firstTime) && (t.Before(endOfTimestamps) || c.Scalar == "date" && t.Before(endOfDates))
	}
	switch {
	case !ok:
		return nil, errors.New(`expected a string such as "2026-01-31" or "2026-01-31T12:00:00Z"`)
	case !inRange:
		return nil, errRange
	case c.Scalar == "date":
		if hour, minute, second := t.Clock(); hour+minute+second+t.Nanosecond() != 0 {
			return nil, errors.New("the time of day would be lost")
		}
		if t.Year() < 1 {
			return appendBC(dst, t, "-01-02"), nil
		}
		return t.AppendFormat(dst, time.DateOnly), nil
	case c.Scalar == "timestamptz" && !zoned:
		return nil, errors.New("the time has no zone; add Z or an offset")
	case c.roundsTime(text):
		if !c.round || c.keyPosition > 0 {
			return nil, errRounded
		}
		t = t.Round(time.Duration(math.Pow10(9 - c.secondDigits())))
	}
	if t.Before(time.Time{}) {
		return appendBC(dst, t.UTC(), "-01-02 15:04:05.999999-07"), nil
	}
	// PostgreSQL parses a space and an offset faster than T and Z, which it looks up as names.
	dst = t.UTC().AppendFormat(dst, time.RFC3339Nano)
	dst[bytes.LastIndexByte(dst, 'T')] = ' '
	return append(dst[:len(dst)-1], "+00"...), nil
}

// rangeBound matches a bound in the text of a range or multirange.
var rangeBound = regexp.MustCompile(`[^][(){},"\s]([^][(){},"]*[^][(){},"\s])?`)

// rangeOf returns a range type whose bounds follow the rules of a time type.
func rangeOf(scalar string) scalarType {
	return scalarType{convert: func(c *column, dst, text []byte, quoted bool) (_ []byte, err error) {
		if !quoted {
			return nil, errors.New(`expected a string such as "[start,end)"`)
		}
		element, end := &column{Scalar: scalar, Typmod: -1, keyPosition: c.keyPosition, round: c.round}, 0
		for _, at := range rangeBound.FindAllIndex(text, -1) {
			if bound := text[at[0]:at[1]]; !bytes.EqualFold(bound, []byte("empty")) {
				if dst, err = appendTimestamp(element, append(dst, text[end:at[0]]...), bound, true); err != nil {
					return nil, fmt.Errorf("bound %.40q: %w", bound, err)
				}
				end = at[1]
			}
		}
		return append(dst, text[end:]...), nil
	}}
}

// fromGoDuration rewrites text such as -1h30m, whose sign PostgreSQL would apply only to the hours.
func fromGoDuration(text []byte) []byte {
	d, err := time.ParseDuration(string(text))
	if err != nil {
		return text
	}
	sign := ""
	if d < 0 {
		sign, d = "-", d.Abs()
	}
	return fmt.Appendf(nil, "%s%d:%02d:%02d.%09d", sign, d/time.Hour, d/time.Minute%60, d/time.Second%60, d%time.Second)
}

// appendClock converts a time of day or an interval.
func appendClock(c *column, dst, text []byte, quoted bool) ([]byte, error) {
	if c.Scalar == "interval" {
		text = fromGoDuration(text)
	}
	zone := bytes.TrimLeft(text, "0123456789:. ")
	switch {
	case !quoted:
		return nil, errors.New("expected a string, because a number has no unit")
	case c.Scalar == "time" && len(zone) > 0:
		return nil, errors.New(`expected a time without a date or zone, such as "13:30:00"`)
	case c.Scalar == "timetz" && (len(zone) == 0 || len(zone) > len("+00:00:00") || !bytes.ContainsAny(zone[:1], "Z+-")):
		return nil, errors.New(`expected a time with an offset, such as "13:30:00+01:00"`)
	case c.roundsTime(text) && (!c.round || c.keyPosition > 0):
		return nil, errRounded
	}
	return append(dst, text...), nil
}
