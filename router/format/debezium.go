package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/weir-run/weir/internal/values"
	"github.com/weir-run/weir/router"
)

// debezium reads change events, with or without Kafka Connect's {schema, payload} wrapper.
type debezium struct {
	picker                  values.Picker
	payload, op, commitTime *values.Field
}

func newDebezium() *debezium {
	d := &debezium{}
	d.payload, d.op = d.picker.Add([]string{"payload"}), d.picker.Add([]string{"op"})
	d.commitTime = d.picker.Add([]string{"source", "ts_ms"})
	return d
}

// unwrap reduces the value to the envelope, and sets the time of the change in the database.
func (d *debezium) unwrap(r *router.Record) error {
	valid := d.picker.Scan(r.Value)
	if valid && d.op.JSON == nil && d.payload.JSON != nil {
		r.Value = d.payload.JSON
		valid = d.picker.Scan(r.Value)
	}
	switch {
	case !valid:
		return errors.New("the value is not Debezium JSON; for Avro or Protobuf, set schemaRegistry")
	case d.op.JSON == nil:
		return errors.New("the value is not a Debezium change event, because it has no op; for flattened events, use format json or avro")
	}
	if millis, err := strconv.ParseInt(string(d.commitTime.JSON), 10, 64); err == nil && millis > 0 {
		r.Time = millis
	}
	return nil
}

// flattenKey converts a JSON key to the key of an address. An object with one field stands for that
// field, so the primary key {"id":7} reaches the same address as key: value.id. Other objects become
// compact JSON with sorted fields.
func flattenKey(data []byte) ([]byte, error) {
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
