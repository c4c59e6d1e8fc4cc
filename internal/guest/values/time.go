package values

import (
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// A time.Time counts seconds from year 1, or from 1885 if it has a monotonic clock reading.
const (
	unixOfYear1 = -62135596800
	unixOf1885  = -2682288000
)

const timeSize = 24

// Offsets in a time.Location, which caches one zone and the period in which it applies.
const (
	locationStart = 80
	locationEnd   = 88
	locationZone  = 96
	zoneOffset    = 16
)

// local returns the address of the guest's local time zone, or 0 if it is unknown.
func (c *Converter) local() uint64 {
	if c.layout.runtime == 0 {
		return 0
	}
	return c.word(c.word(c.layout.runtime + abi.RuntimeLocal))
}

// time decodes a time. The guest decodes the first one with each offset, and so provides its zone.
func (d *decoder) time(t *valueType, at uint64, i int) int {
	words, end := d.parseTime(i)
	if end == unknownZone {
		return d.opaque(t, at, i)
	}
	d.storeWords(at, words[:]...)
	return end
}

const unknownZone = declined - 1

// parseTime returns the memory of a time. end may be unknownZone.
func (d *decoder) parseTime(i int) (words [timeSize / 8]uint64, end int) {
	end, _ = d.src.string(i)
	if end < 0 {
		return words, declined
	}
	var zone uint64
	var offset int64
	utc := d.src[i+1 : end-1]
	if d.src[end-2] != 'Z' {
		const suffix = len("+01:00")
		if len(utc) > suffix && len(utc) < len(d.scratch) {
			zone, offset = d.zone(utc[len(utc)-suffix:])
		}
		if zone == 0 {
			return words, unknownZone
		}
		utc = append(append(d.scratch[:0], utc[:len(utc)-suffix]...), 'Z')
	}
	d.spend(costSlowValue)
	var parsed time.Time
	if parsed.UnmarshalText(utc) != nil {
		return words, declined
	}
	return [...]uint64{uint64(parsed.Nanosecond()), uint64(parsed.Unix() - offset - unixOfYear1), zone}, end
}

// isWrittenTime reports whether a valid, quoted time is in the form that the encoder writes.
func (s text) isWrittenTime() bool {
	const seconds = len(`"2006-01-02T15:04:05`)
	zone := seconds
	if s.at(seconds) == '.' {
		zone, _ = s.digits(seconds + 1)
		if zone > seconds+len(".999999999") || s.at(zone-1) == '0' {
			return false
		}
	}
	return s.at(zone) == 'Z' || (s.at(zone) == '+' || s.at(zone) == '-') && s.literal(zone+1, "00:00") < 0
}

// zone returns the guest's time zone for an offset such as +01:00, or 0, and the offset in seconds.
func (d *decoder) zone(s text) (address uint64, offset int64) {
	colon, hours := s.digits(1)
	end, minutes := s.digits(4)
	offset = int64(hours*60+minutes) * 60
	if s[0] != '+' && s[0] != '-' || colon != 3 || s[3] != ':' || end != len(s) || minutes > 59 ||
		offset%abi.ZoneStep != 0 || offset > abi.MaxZone*abi.ZoneStep {
		return 0, 0
	}
	if d.layout.utc == 0 || d.local() != d.layout.utc {
		return 0, 0 // package time prefers the local zone whenever its offset fits
	}
	if s[0] == '-' {
		offset = -offset
	}
	return d.word(d.layout.runtime + abi.RuntimeZones + 8*uint64(abi.MaxZone+offset/abi.ZoneStep)), offset
}

// instant reads a time.Time without its zone.
func (e *encoder) instant(at uint64) time.Time {
	const nanoBits = 30
	wall, seconds := e.word(at), int64(e.word(at+8))+unixOfYear1
	if wall>>63 != 0 {
		seconds = int64(wall<<1>>(nanoBits+1)) + unixOf1885
	}
	return time.Unix(seconds, int64(wall&(1<<nanoBits-1))).UTC()
}

// offset returns the offset in seconds of a time zone at a Unix time, if the zone has it cached.
func (e *encoder) offset(location uint64, unix int64) (seconds int64, ok bool) {
	if location == 0 || location == e.layout.utc {
		return 0, true
	}
	if e.layout.runtime == 0 {
		return 0, false
	}
	zone := e.word(location + locationZone)
	if zone == 0 || unix < int64(e.word(location+locationStart)) || unix >= int64(e.word(location+locationEnd)) {
		return 0, false
	}
	const day = 24 * 60 * 60
	seconds = int64(e.word(zone + zoneOffset))
	return seconds, seconds%60 == 0 && -day < seconds && seconds < day
}

func (e *encoder) time(t *valueType, at uint64) {
	instant := e.instant(at)
	offset, ok := e.offset(e.word(at+16), instant.Unix())
	if !ok {
		e.leave(t, at, true, 0)
		return
	}
	e.spend(costSlowValue)
	b, err := instant.Add(time.Duration(offset) * time.Second).AppendText(append(e.scratch[:0], '"'))
	if err != nil {
		e.failure = abi.ValueDeclined
		return
	}
	if offset != 0 {
		sign := byte('+')
		if offset < 0 {
			sign, offset = '-', -offset
		}
		h, m := byte(offset/3600), byte(offset/60%60)
		b = append(b[:len(b)-1], sign, '0'+h/10, '0'+h%10, ':', '0'+m/10, '0'+m%10)
	}
	e.write(view(append(b, '"')))
}
