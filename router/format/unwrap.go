package format

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
	"github.com/weir-run/weir/router/internal/registry"
)

// Confluent's serializers can put the schema ID into these headers.
const (
	keySchemaHeader   = "__key_schema_id"
	valueSchemaHeader = "__value_schema_id"
)

// unwrapper applies keyFormat and format to the records of one topic.
type unwrapper struct {
	settings *functions.Decoding
	options  registry.Options
	schemas  *schemaCache // nil without a registry
	debezium *debezium    // nil for other formats
	topic    string       // of the current record

	source    source
	out       registry.Output
	sawLength bool // a key or value has had Output.StartsWithLength

	// The results and the cost of the current fetch.
	values  []byte
	headers []router.Header
	cost    int
}

// source is the original of the current value, from which expressions may need another form.
type source struct {
	frame   registry.Frame
	schema  *registry.Schema
	connect *registry.ConnectSchema

	of                        *expr.Type
	wholeDoubles, convertible bool
}

func newUnwrapper(settings *functions.Decoding, maxBytes int, r *Registry) unwrapper {
	u := unwrapper{settings: settings, schemas: newSchemaCache(r), options: registry.Options{
		MaxBytes:    cmp.Or(maxBytes, functions.MaxMessageBytes),
		Convert:     settings.LogicalTypes == functions.LogicalTypesConvert,
		InlineNames: settings.RecordNames == functions.RecordNamesInline,
		StripLength: settings.Compatibility == functions.Release020,
	}}
	if settings.Format == functions.FormatDebezium {
		u.debezium = newDebezium()
	}
	return u
}

func (u *unwrapper) release() {
	u.source, u.out, u.values, u.headers = source{}, registry.Output{}, nil, nil
}

// hasSchemas reports whether a value may come with a schema.
func (u *unwrapper) hasSchemas() bool {
	format := u.settings.Format
	return u.debezium != nil || u.schemas != nil && format != "" && format != functions.FormatText && format != functions.FormatCSV
}

// isEvent reports whether a record without a value is a CloudEvent without data.
func (u *unwrapper) isEvent(r *router.Record) bool {
	return u.settings.Format == functions.FormatCloudEvents && isBinaryEvent(r)
}

func (u *unwrapper) unwrap(r *router.Record) error {
	u.source = source{}
	if (u.settings.KeyFormat != "" || u.debezium != nil) && len(r.Key) > 0 {
		if err := u.unwrapKey(r); err != nil {
			return fmt.Errorf("record key: %w", err)
		}
	}
	if r.Value == nil && !u.isEvent(r) {
		return nil
	}
	if r.Value != nil && u.hasSchemas() {
		if err := u.unwrapValue(r); err != nil {
			return err
		}
	}
	switch u.settings.Format {
	case functions.FormatDebezium:
		return u.unwrapChange(r)
	case functions.FormatCloudEvents:
		return unwrapCloudEvent(r)
	}
	return nil
}

// find returns the schema of a key or value. Only Avro and Protobuf require one.
func (u *unwrapper) find(data, idHeader []byte, format string, isKey bool) (s source, err error) {
	required := format == functions.FormatAvro || format == functions.FormatProtobuf
	frame, framed := registry.Split(data, idHeader)
	if !framed {
		idHeader = nil
		frame, framed = registry.Split(data, nil)
	}
	if !framed || u.schemas == nil {
		if required {
			err = fmt.Errorf("format is %s, but the data does not start with a zero byte and a schema ID, and no header has one", format)
		}
		return s, err
	}
	schema, err := u.schemas.get(schemaKey{frame.ID, u.topic, isKey, u.settings})
	if idHeader != nil && !required && (errors.Is(err, registry.ErrUnknownID) || err == nil && !schema.IsJSON()) && json.Valid(data) {
		return s, nil // a program that converted the record to JSON kept its headers
	}
	return source{frame: frame, schema: schema}, err
}

// render returns JSON that is valid until the next call.
func (u *unwrapper) render(s *source, options registry.Options) (_ []byte, err error) {
	if s.connect != nil {
		err = s.connect.Convert(&u.out, s.frame.Payload, options)
	} else {
		err = s.schema.Decode(&u.out, s.frame, options)
	}
	u.cost += u.out.Cost()
	u.sawLength = u.sawLength || u.out.StartsWithLength
	return u.out.JSON, err
}

// keep copies a value, which is never a tombstone, into the memory of the current fetch.
func (u *unwrapper) keep(value []byte) []byte {
	if len(value) == 0 {
		return []byte{}
	}
	u.values = append(u.values, value...)
	return slices.Clip(u.values[len(u.values)-len(value):])
}

func (u *unwrapper) unwrapKey(r *router.Record) error {
	s, err := u.find(r.Key, header(r, keySchemaHeader), u.settings.KeyFormat, true)
	if err != nil {
		return err
	}
	if s.schema == nil && u.debezium != nil {
		if u.settings.KeyFormat == "" && !json.Valid(r.Key) && (r.Key[0] != 0 || u.settings.Key != "") {
			return nil // text from StringConverter
		}
		if u.options.Convert {
			if s, err = u.debezium.wrapped(r.Key); err != nil {
				return err
			}
		}
	}
	if s.schema != nil || s.convertible {
		options := u.options
		options.InlineNames = false
		if r.Key, err = u.render(&s, options); err != nil {
			return err
		}
	}
	if s.schema != nil {
		u.replaceHeaders(r, keySchemaHeader, nil)
	}
	r.Key, err = flattenKey(r.Key)
	return err
}

func (u *unwrapper) unwrapValue(r *router.Record) (err error) {
	s := &u.source
	if *s, err = u.find(r.Value, header(r, valueSchemaHeader), u.settings.Format, false); err != nil || s.schema == nil {
		return err
	}
	value, err := u.render(s, u.options)
	if err != nil {
		return err
	}
	r.Value, s.of, s.wholeDoubles, s.convertible = u.keep(value), u.out.Type, u.out.WholeDoubles, u.out.Convertible
	if u.settings.Format == functions.FormatCloudEvents && !isBinaryEvent(r) {
		*s = source{} // the schema describes the envelope, and not the data
	}
	u.replaceHeaders(r, valueSchemaHeader, u.out.Names)
	return nil
}

// replaceHeaders adds record names in place of any that the record came with. It also removes a
// schema ID, which would be wrong on an output record that copies the headers.
func (u *unwrapper) replaceHeaders(r *router.Record, idHeader string, names []router.Header) {
	start := len(u.headers)
	for _, h := range r.Headers {
		if base, _, _ := strings.Cut(h.Key, "/"); h.Key != idHeader && (base != registry.NameHeader || idHeader == keySchemaHeader) {
			u.headers = append(u.headers, h)
		}
	}
	u.headers = append(u.headers, names...)
	r.Headers = slices.Clip(u.headers[start:])
}

func (u *unwrapper) unwrapChange(r *router.Record) error {
	s, err := u.debezium.unwrap(r)
	if err == nil && u.options.Convert && s.connect == nil && (u.source.schema == nil || u.source.schema.IsJSON()) {
		return errors.New("logicalTypes is convert, but the event has no column types; use Avro or schemas.enable=true, or remove the setting")
	}
	if err != nil || s.connect == nil {
		return err
	}
	if u.source = s; !s.convertible || !u.options.Convert {
		return nil
	}
	value, err := u.render(&s, u.options)
	r.Value = u.keep(value)
	return err
}

// plain returns the current value with its logical types converted or not.
func (u *unwrapper) plain(value []byte, convert bool) ([]byte, error) {
	options := u.options
	if convert == options.Convert {
		return value, nil
	}
	options.Convert = convert
	options.MaxBytes *= 3 // as in typed
	return u.render(&u.source, options)
}

// typed returns the current value as expressions see it. A function must not get this form,
// because 3.0 does not decode into an integer.
func (u *unwrapper) typed(value []byte, convert bool) (_ []byte, _ *expr.Type, err error) {
	s, options := &u.source, u.options
	if !s.wholeDoubles && convert == options.Convert {
		return value, s.of, nil
	}
	options.Convert, options.Typed = convert, s.connect == nil
	options.MaxBytes *= 3 // 3 becomes 3.0
	value, err = u.render(s, options)
	return value, cmp.Or(s.of, expr.Marked), err
}
