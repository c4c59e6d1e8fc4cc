package format

import "github.com/weir-run/weir/router"

// droppedTime returns the event time of the record that decode has just dropped, so that a filter
// does not stop the watermark. It returns 0 if the time is unknown.
func (d *Decoder) droppedTime(r *router.Record) int64 {
	switch {
	case r.Value == nil:
	case d.eventTime.Expr != nil:
		if got, err := d.evaluate(&d.eventTime, r); err == nil {
			return got.time
		}
	case len(d.topic.Steps) == 0: // a step might have assigned another time
		return r.Time
	}
	return 0
}
