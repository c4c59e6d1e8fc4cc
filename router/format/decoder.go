// Package format applies the format, filter, key and eventTime settings of a job.
//
// Functions see JSON whatever the format of a topic. [Wrap] decodes the records of any ingress, and
// [Registry.Encoder] encodes the values of an egress. The runtime imports neither.
package format

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
	"github.com/weir-run/weir/router/internal/feed"
)

// maxKeyBytes is the limit for a computed key, the same as for the key of an HTTP call.
const maxKeyBytes = 4096

// keyError marks a record for which there is no usable key.
type keyError struct{ error }

// Decoder converts the records of one topic. It is not safe for concurrent use.
type Decoder struct {
	topic    functions.IngressTopic
	invalid  functions.Invalid
	format   unwrapper
	warnings feed.Warnings

	scope                  expr.Scope
	filter, key, eventTime setting
	untyped                bool          // expressions ignore the types of schemas and columns
	keys                   []byte        // computed keys of the current fetch
	view                   router.Record // the current record as expressions see it

	timeFromColumn, timeCalculates bool // see Decoder.time
}

// NewDecoder compiles the settings of a topic. registry may be nil. The error is a
// *functions.Problem whose Path is the field at fault.
func NewDecoder(topic *functions.IngressTopic, invalid functions.Invalid, registry *Registry) (*Decoder, error) {
	d := &Decoder{topic: *topic, invalid: invalid}
	d.format = newUnwrapper(&d.topic.Decoding, invalid.MaxBytes, registry)
	d.timeFromColumn = d.format.debezium != nil && readsColumn.MatchString(topic.EventTime)
	d.timeCalculates = calculates.MatchString(topic.EventTime)
	d.scope.Text, d.scope.JSON = topic.Format == functions.FormatText, topic.Format == functions.FormatJSON
	d.scope.TimeUnit = topic.EventTimeUnit
	if topic.Compatibility == functions.Release020 {
		d.untyped, d.scope.Type = true, expr.Rounded
	}
	d.filter.run, d.key.run, d.eventTime.run = (*Decoder).runFilter, (*Decoder).runKey, (*Decoder).runTime
	for _, e := range []struct {
		into          *setting
		field, source string
		want          expr.Result
		example       string
	}{
		{&d.filter, "filter", topic.Filter, expr.Condition, `value.status == "paid"`},
		{&d.key, "key", topic.Key, expr.Key, "value.customer.id"},
		{&d.eventTime, "eventTime", topic.EventTime, expr.Time, "value.createdAt"},
	} {
		var err error
		if e.into.Expr, err = d.scope.Compile(e.source, e.want); err != nil {
			return nil, &functions.Problem{Path: e.field, What: err.Error(), Fix: "write a CEL expression over value, key and headers, such as " + e.example}
		}
		e.into.name, e.into.compares = e.field, topic.Compatibility == "" && e.into.DependsOnTypes()
	}
	return d, nil
}

// WarnTo makes the decoder log its doubts about results. input names the source of its records.
func (d *Decoder) WarnTo(log *slog.Logger, input string) {
	d.warnings = feed.Warnings{Log: log, Input: input}
}

// Decode converts one record, and loads its schemas if necessary. It returns nil if the filter
// drops the record.
func (d *Decoder) Decode(ctx context.Context, r router.Record) (*router.Record, error) {
	return d.DecodeFrom(ctx, d.topic.Topic, r)
}

// DecodeFrom is Decode for a decoder that has a topic pattern. The topic's subject selects the
// registry context.
func (d *Decoder) DecodeFrom(ctx context.Context, topic string, r router.Record) (*router.Record, error) {
	d.keys = nil // the caller keeps the result
	d.release()
	d.begin(topic)
	for {
		decoded := r
		keep, err := d.decode(&decoded)
		if keep {
			return &decoded, nil
		}
		missing, ok := errors.AsType[missingSchema](err)
		if !ok {
			return nil, err
		}
		loaded, err := d.format.schemas.load(ctx, missing.key)
		if err != nil {
			return nil, err
		}
		d.format.schemas.add(loaded)
	}
}

// begin starts a fetch, which overwrites the results of the last one.
func (d *Decoder) begin(topic string) {
	u := &d.format
	d.keys, u.values, u.headers, u.topic, u.cost = d.keys[:0], u.values[:0], u.headers[:0], topic, 0
}

// release gives up the memory of the last fetch.
func (d *Decoder) release() {
	d.view = router.Record{}
	d.format.release()
}

// load makes r the record of the expressions. convert selects the form of logical types.
func (d *Decoder) load(r *router.Record, convert bool) (err error) {
	d.view = *r
	switch {
	case !d.scope.JSON || !d.format.hasSchemas():
	case d.untyped:
		d.view.Value, err = d.format.plain(r.Value, convert)
	default:
		d.view.Value, d.scope.Type, err = d.format.typed(r.Value, convert)
	}
	if err != nil {
		return err
	}
	if len(r.Value) == 0 && d.topic.Format == functions.FormatCloudEvents {
		d.view.Value = nil // an event without data has the value null
	}
	return d.scope.Load(&d.view)
}

// decode replaces the fields of r without changing the bytes that they refer to.
func (d *Decoder) decode(r *router.Record) (keep bool, err error) {
	if r.Value == nil && d.invalid.Tombstone != functions.InvalidDeliver && !d.format.isEvent(r) {
		return d.format.debezium == nil, nil // Debezium follows each delete event with a tombstone
	}
	if err := d.format.unwrap(r); err != nil {
		return false, err
	}
	if d.format.sawLength && d.topic.Compatibility == "" {
		d.format.sawLength = false
		d.warnings.Warn("avro-bytes-prefix", "format", bytesDoubt)
	}
	if r.Value == nil && d.invalid.Tombstone != functions.InvalidDeliver {
		r.Value = []byte{} // a CloudEvent without data
	}
	if d.scope.JSON {
		r.Value = bytes.TrimPrefix(r.Value, []byte("\uFEFF"))
	}
	if err := d.load(r, d.format.options.Convert); err != nil {
		return false, err
	}
	if d.filter.Expr != nil {
		if got, err := d.evaluate(&d.filter, r); !got.keep {
			return false, err
		}
	}
	if d.eventTime.Expr != nil && r.Value != nil {
		got, err := d.evaluate(&d.eventTime, r)
		if err != nil {
			return false, err
		}
		r.Time = got.time
	}
	if err := d.assignKey(r); err != nil {
		return false, keyError{err}
	}
	return true, nil
}

func (d *Decoder) assignKey(r *router.Record) (err error) {
	if d.key.Expr == nil {
		if d.topic.KeyHeader != "" {
			r.Key = header(r, d.topic.KeyHeader)
		}
		if len(r.Key) == 0 && len(d.topic.Steps) == 0 {
			if d.format.debezium.isTruncate() {
				return errors.New(`record has no key, because it is a truncate event; add filter: value.op != "t", or a key expression`)
			}
			return errors.New("record has no key; add an expression to module.yaml, such as key: value.id")
		}
		return nil
	}
	got, err := d.evaluate(&d.key, r)
	r.Key = got.key
	return err
}

func (d *Decoder) runFilter(*router.Record) (got result, err error) {
	got.keep, err = d.filter.Bool()
	return got, err
}

func (d *Decoder) runTime(r *router.Record) (got result, err error) {
	got.time, err = d.time(r)
	return got, err
}

func (d *Decoder) runKey(*router.Record) (got result, err error) {
	start := len(d.keys)
	if d.keys, err = d.key.AppendKey(d.keys); err != nil {
		return got, err
	}
	if got.key = slices.Clip(d.keys[start:]); len(got.key) == 0 || len(got.key) > maxKeyBytes {
		d.keys = d.keys[:start]
		return result{}, fmt.Errorf("the result has %d bytes; it must have 1 to %d", len(got.key), maxKeyBytes)
	}
	return got, nil
}

// header returns the value of the last header with the given name, or nil.
func header(r *router.Record, name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}
