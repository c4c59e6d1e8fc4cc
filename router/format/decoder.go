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
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
)

// maxKeyBytes is the limit for a computed key, the same as for the key of an HTTP call.
const maxKeyBytes = 4096

// keyError marks a record for which there is no usable key.
type keyError struct{ error }

// Decoder converts the records of one topic. It is not safe for concurrent use.
type Decoder struct {
	topic   functions.IngressTopic
	invalid functions.Invalid
	schemas *schemaCache // nil without a registry

	scope                  expr.Scope
	filter, key, eventTime *expr.Expr // nil if not set
	keys                   []byte     // computed keys of the current fetch
	debezium               *debezium
}

// NewDecoder compiles the settings of a topic. registry may be nil. The error is a
// *functions.Problem whose Path is the field at fault.
func NewDecoder(topic *functions.IngressTopic, invalid functions.Invalid, registry *Registry) (*Decoder, error) {
	d := &Decoder{topic: *topic, invalid: invalid}
	if registry != nil {
		d.schemas = &schemaCache{client: registry.client, known: schemaSet{}}
	}
	if topic.Format == functions.FormatDebezium {
		d.debezium = newDebezium()
	}
	d.scope.Text, d.scope.JSON = topic.Format == functions.FormatText, topic.Format == functions.FormatJSON
	d.scope.TimeUnit = topic.EventTimeUnit
	for _, e := range []struct {
		into          **expr.Expr
		field, source string
		want          expr.Result
		example       string
	}{
		{&d.filter, "filter", topic.Filter, expr.Condition, `value.status == "paid"`},
		{&d.key, "key", topic.Key, expr.Key, "value.customer.id"},
		{&d.eventTime, "eventTime", topic.EventTime, expr.Time, "value.createdAt"},
	} {
		var err error
		if *e.into, err = d.scope.Compile(e.source, e.want); err != nil {
			return nil, &functions.Problem{Path: e.field, What: err.Error(), Fix: "write a CEL expression over value, key and headers, such as " + e.example}
		}
	}
	return d, nil
}

// Decode converts one record, and loads its schemas if necessary. It returns nil if the filter
// drops the record.
func (d *Decoder) Decode(ctx context.Context, r router.Record) (*router.Record, error) {
	if ids := d.missingSchemas([]router.Record{r}); len(ids) > 0 {
		loaded := schemaSet{}
		if err := loaded.load(ctx, d.schemas.client, ids); err != nil {
			return nil, err
		}
		d.schemas.add(loaded)
	}
	d.keys = nil // the caller keeps the key
	if keep, err := d.decode(&r); err != nil || !keep {
		return nil, err
	}
	return &r, nil
}

// decode replaces the fields of r without changing the bytes that they refer to.
func (d *Decoder) decode(r *router.Record) (keep bool, err error) {
	if r.Value == nil && d.invalid.Tombstone != functions.InvalidDeliver {
		return d.debezium == nil, nil // Debezium follows each delete event with a tombstone
	}
	if err := d.unwrap(r); err != nil {
		return false, err
	}
	if err := d.scope.Load(r); err != nil {
		return false, err
	}
	if d.filter != nil {
		if keep, err := d.filter.Bool(); err != nil {
			return false, fmt.Errorf("filter %s: %w", d.filter, err)
		} else if !keep {
			return false, nil
		}
	}
	if d.eventTime != nil && r.Value != nil {
		if r.Time, err = d.eventTime.Time(); err != nil {
			return false, fmt.Errorf("eventTime %s: %w", d.eventTime, err)
		}
	}
	if err := d.assignKey(r); err != nil {
		return false, keyError{err}
	}
	return true, nil
}

func (d *Decoder) assignKey(r *router.Record) (err error) {
	if d.key == nil {
		if d.topic.KeyHeader != "" {
			r.Key = header(r, d.topic.KeyHeader)
		}
		if len(r.Key) == 0 && len(d.topic.Steps) == 0 {
			return errors.New("record has no key; add an expression to module.yaml, such as key: value.id")
		}
		return nil
	}
	start := len(d.keys)
	if d.keys, err = d.key.AppendKey(d.keys); err != nil {
		return fmt.Errorf("key %s: %w", d.key, err)
	}
	if r.Key = slices.Clip(d.keys[start:]); len(r.Key) == 0 || len(r.Key) > maxKeyBytes {
		d.keys = d.keys[:start]
		return fmt.Errorf("key %s: the result has %d bytes; it must have 1 to %d", d.key, len(r.Key), maxKeyBytes)
	}
	return nil
}

// unwrap applies keyFormat and format.
func (d *Decoder) unwrap(r *router.Record) (err error) {
	if d.decodesKeys() && len(r.Key) > 0 {
		if r.Key, err = d.schemas.toJSON(r.Key, d.topic.KeyFormat); err == nil {
			r.Key, err = flattenKey(r.Key)
		}
		if err != nil {
			return fmt.Errorf("record key: %w", err)
		}
	}
	if r.Value == nil {
		return nil
	}
	if d.schemas != nil && d.decodesValues() {
		if r.Value, err = d.schemas.toJSON(r.Value, d.topic.Format); err != nil {
			return err
		}
		if len(r.Value) > d.invalid.MaxBytes {
			return fmt.Errorf("the value has %d bytes as JSON; the limit is %d (invalid.maxBytes)", len(r.Value), d.invalid.MaxBytes)
		}
	}
	switch {
	case d.debezium != nil:
		return d.debezium.unwrap(r)
	case d.topic.Format == functions.FormatCloudEvents:
		return unwrapCloudEvent(r)
	case d.scope.JSON:
		r.Value = bytes.TrimPrefix(r.Value, []byte("\uFEFF"))
	}
	return nil
}

func (d *Decoder) decodesKeys() bool { return d.topic.KeyFormat != "" || d.debezium != nil }

func (d *Decoder) decodesValues() bool {
	return d.topic.Format != "" && d.topic.Format != functions.FormatText
}

// missingSchemas returns the IDs that must be loaded before records can be decoded.
func (d *Decoder) missingSchemas(records []router.Record) (ids []int) {
	if d.schemas == nil {
		return nil
	}
	d.schemas.expire()
	for i := range records {
		if d.decodesKeys() {
			ids = d.schemas.appendMissing(ids, records[i].Key)
		}
		if d.decodesValues() {
			ids = d.schemas.appendMissing(ids, records[i].Value)
		}
	}
	return ids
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
