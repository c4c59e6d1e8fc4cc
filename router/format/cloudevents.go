package format

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
)

const (
	contentType = "content-type"
	// maxAttributeBytes limits the name of an attribute. The specification recommends 20.
	maxAttributeBytes = 255
)

// unwrapCloudEvent converts an event to the binary mode of the Kafka binding: the data is the
// value, and the attributes are ce_ headers.
func unwrapCloudEvent(r *router.Record) (err error) {
	if !isBinaryEvent(r) {
		if err := unwrapStructured(r); err != nil {
			return fmt.Errorf("the record is neither a binary CloudEvent nor a single structured one in JSON: %w", err)
		}
	}
	for _, name := range []string{"ce_specversion", "ce_id", "ce_source", "ce_type"} {
		if len(header(r, name)) == 0 {
			return fmt.Errorf("the CloudEvent has no %s attribute", strings.TrimPrefix(name, "ce_"))
		}
	}
	if version := header(r, "ce_specversion"); string(version) != "1.0" {
		return fmt.Errorf("the CloudEvent has specversion %.20q; only 1.0 is supported", version)
	}
	if text := header(r, "ce_time"); text != nil {
		if r.Time, err = expr.ParseTime(strings.ToUpper(string(text))); err != nil {
			return fmt.Errorf("time of the CloudEvent: %w", err)
		}
	}
	for _, name := range []string{"ce_partitionkey", "ce_subject"} {
		if len(r.Key) == 0 {
			r.Key = header(r, name)
		}
	}
	return nil
}

func isBinaryEvent(r *router.Record) bool {
	return header(r, "ce_specversion") != nil && !strings.HasPrefix(strings.ToLower(string(header(r, contentType))), "application/cloudevents")
}

func unwrapStructured(r *router.Record) error {
	var event map[string]json.RawMessage
	if err := json.Unmarshal(bytes.TrimPrefix(r.Value, []byte("\uFEFF")), &event); err != nil {
		return err
	}
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h router.Header) bool {
		return h.Key == contentType || strings.HasPrefix(h.Key, "ce_")
	})
	r.Value = []byte{}
	for _, name := range slices.Sorted(maps.Keys(event)) {
		switch raw := event[name]; {
		case len(name) > maxAttributeBytes:
			return fmt.Errorf("an attribute name has %d bytes; the limit is %d", len(name), maxAttributeBytes)
		case name == "data" && isJSON(string(unquote(event["datacontenttype"]))):
			r.Value = raw
		case string(raw) == "null":
		case name == "data":
			r.Value = unquote(raw)
		case name == "data_base64":
			if err := json.Unmarshal(raw, &r.Value); err != nil {
				return fmt.Errorf("data_base64: %w", err)
			}
		case name == "datacontenttype":
			r.Headers = append(r.Headers, router.Header{Key: contentType, Value: unquote(raw)})
		default:
			r.Headers = append(r.Headers, router.Header{Key: "ce_" + name, Value: unquote(raw)})
		}
	}
	return nil
}

func isJSON(mediaType string) bool {
	name, _, _ := strings.Cut(strings.ToLower(mediaType), ";")
	name = strings.TrimSpace(name)
	return name == "" || strings.HasSuffix(name, "/json") || strings.HasSuffix(name, "+json")
}

// unquote returns the text of a JSON string, and any other JSON value as it is.
func unquote(raw []byte) []byte {
	var text string
	if json.Unmarshal(raw, &text) != nil {
		return raw
	}
	return []byte(text)
}
