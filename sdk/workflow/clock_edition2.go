package workflow

import (
	"strconv"
	"time"
)

// clockReadings holds the times of the turns that a reset repeats, as code would write them. A request
// that contains one will differ when it is made again, and so will not get its earlier key.
// Edition 3 needs no such guess, because the run pauses before that request.
type clockReadings map[string]bool

func (c clockReadings) add(millis int64) {
	c[strconv.FormatInt(millis/1000, 10)] = true // also starts milliseconds
	c[time.UnixMilli(millis).UTC().Format(time.TimeOnly)] = true
}

func (c clockReadings) occurIn(text []byte) bool {
	const secondsDigits = 10
	for ; len(text) > 0; text = text[1:] {
		if c[string(prefix(text, secondsDigits))] || c[string(prefix(text, len(time.TimeOnly)))] {
			return true
		}
	}
	return false
}
