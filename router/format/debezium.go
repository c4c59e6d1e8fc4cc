package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode"

	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/registry"
)

// maxConnectSchemaBytes limits the text of the cached schemas of one topic.
const maxConnectSchemaBytes = 512 << 10

// debezium reads change events, with or without Kafka Connect's {schema, payload} wrapper.
type debezium struct {
	picker                          values.Picker
	schema, payload, op, commitTime *values.Field

	schemas     map[string]*registry.ConnectSchema // by text, which each event repeats
	schemaBytes int
}

func newDebezium() *debezium {
	d := &debezium{schemas: map[string]*registry.ConnectSchema{}}
	d.schema = d.picker.Add([]string{"schema"})
	d.payload, d.op = d.picker.Add([]string{"payload"}), d.picker.Add([]string{"op"})
	d.commitTime = d.picker.Add([]string{"source", "ts_ms"})
	return d
}

// wrapped returns the schema and payload of a key, or the zero value if it has no wrapper.
func (d *debezium) wrapped(key []byte) (source, error) {
	if !d.picker.Scan(key) {
		return source{}, nil
	}
	return d.scanned()
}

// scanned returns the schema and payload that the picker has found.
func (d *debezium) scanned() (s source, err error) {
	text := d.schema.JSON
	if d.payload.JSON == nil || !bytes.HasPrefix(text, []byte("{")) {
		return s, nil
	}
	if s.connect = d.schemas[string(text)]; s.connect == nil {
		if s.connect, err = registry.ParseConnectSchema(text); err != nil {
			return s, fmt.Errorf("schema of the change event: %w", err)
		}
		if d.schemaBytes += len(text); d.schemaBytes > maxConnectSchemaBytes {
			clear(d.schemas)
			d.schemaBytes = len(text)
		}
		d.schemas[string(text)] = s.connect
	}
	s.frame.Payload, s.of, s.convertible = d.payload.JSON, s.connect.Type, s.connect.Convertible
	return s, nil
}

// isTruncate reports whether the last event truncated a table. d may be nil.
func (d *debezium) isTruncate() bool { return d != nil && string(d.op.JSON) == `"t"` }

// unwrap reduces the value to the envelope, and sets the time of the change in the database.
func (d *debezium) unwrap(r *router.Record) (s source, err error) {
	valid := d.picker.Scan(r.Value)
	if valid && d.op.JSON == nil && d.payload.JSON != nil {
		if s, err = d.scanned(); err != nil {
			return s, err
		}
		r.Value = d.payload.JSON
		valid = d.picker.Scan(r.Value)
	}
	switch {
	case !valid:
		return s, errors.New("the value is not Debezium JSON; for Avro or Protobuf, set schemaRegistry")
	case d.op.JSON == nil:
		return s, errors.New("the value is not a Debezium change event, because it has no op; for flattened events, use format json or avro")
	}
	if millis, err := strconv.ParseInt(string(d.commitTime.JSON), 10, 64); err == nil && millis > 0 {
		r.Time = millis
	}
	return s, nil
}

// flattenKey converts a JSON key to the key of an address. An object with one field stands for that
// field, so the primary key {"id":7} reaches the same address as key: value.id. Other objects become
// compact JSON with sorted fields.
func flattenKey(data []byte) ([]byte, error) {
	if key, ok := scalarKey(data); ok {
		return bytes.Clone(key), nil
	}
	return flattenAnyKey(data)
}

// scalarKey handles the usual keys without parsing them: a plain string or a positive integer,
// alone or as the only member of an object.
func scalarKey(data []byte) ([]byte, bool) {
	plain := func(s []byte) bool {
		return len(s) >= 2 && s[0] == '"' && bytes.IndexByte(s[1:], '"') == len(s)-2 && values.Verbatim(s) &&
			!bytes.ContainsFunc(s, unicode.IsControl)
	}
	if name, rest, _ := bytes.Cut(data, []byte(":")); bytes.HasPrefix(name, []byte("{")) && plain(name[1:]) && bytes.HasSuffix(rest, []byte("}")) {
		data = rest[:len(rest)-1]
	}
	if plain(data) {
		return data[1 : len(data)-1], true
	}
	return data, len(data) > 0 && data[0] != '0' && len(bytes.TrimLeft(data, "0123456789")) == 0
}

func flattenAnyKey(data []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var key any
	if !json.Valid(data) || decoder.Decode(&key) != nil {
		return nil, fmt.Errorf("%.80q is not JSON; for Avro or Protobuf, set schemaRegistry", data)
	}
	if object, _ := key.(map[string]any); len(object) == 2 && object["payload"] != nil {
		if _, wrapped := object["schema"].(map[string]any); wrapped {
			key = object["payload"]
		}
	}
	if object, _ := key.(map[string]any); len(object) == 1 {
		for _, field := range object {
			key = field
		}
	}
	if text, ok := key.(string); ok || key == nil {
		return []byte(text), nil
	}
	return json.Marshal(key)
}
