package format

import (
	"fmt"
	"regexp"

	"github.com/weir-run/weir/router"
)

// A column value outside this range is not in milliseconds.
const (
	maxDateColumn   = 2932896 // 9999-12-31 in days, or 00:49 on 1970-01-01 in milliseconds
	minMicrosColumn = 1e13    // April 1970 in microseconds, or the year 2286 in milliseconds
)

var (
	readsColumn = regexp.MustCompile(`\b(after|before)\b`)
	// calculates matches anything more than a choice among fields.
	calculates = regexp.MustCompile(`[-+*/%<>]|\b(int|uint|double)\s*\(|[=!]=\s*\d`)
)

// time evaluates eventTime on the record that is loaded in the scope.
//
// Debezium writes DATE and TIMESTAMP columns as days, milliseconds, microseconds or nanoseconds. If
// the event has a schema, the expression sees them converted, whatever logicalTypes is. An
// expression that fails on that form because it calculates with the raw number gets the number,
// and so does a lenient retry, which accepts the milliseconds of a TIME column.
func (d *Decoder) time(r *router.Record) (int64, error) {
	convertible, converted := d.format.source.convertible, d.format.options.Convert
	if convertible && !converted && (d.timeFromColumn || d.format.debezium == nil) {
		at, err := int64(0), d.load(r, true)
		if err == nil {
			at, err = d.eventTime.Time()
		}
		if err := d.load(r, false); err != nil {
			return 0, err
		}
		if at != 0 || !d.timeCalculates && (err == nil || !d.scope.Lenient) {
			return at, err
		}
	}
	at, err := d.eventTime.Time()
	unitKnown := d.topic.EventTimeUnit != "" || convertible && converted
	if d.timeFromColumn && !unitKnown && !d.scope.Lenient && at > 0 && (at <= maxDateColumn || at >= minMicrosColumn) {
		return 0, fmt.Errorf("%d does not look like Unix milliseconds; multiply a DATE column by 86400000, or set eventTimeUnit", at)
	}
	return at, err
}
