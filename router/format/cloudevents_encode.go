package format

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/router"
)

const dataContentType = "datacontenttype"

var attributeName = regexp.MustCompile(`^[a-z0-9]+$`)

// attributes are the context attributes of a CloudEvent.
type attributes map[string]string

// CloudEventEncoder returns an encoder for the Kafka binding of CloudEvents 1.0. The value becomes
// the data, and the record's ce_ and content-type headers override the default attributes.
func CloudEventEncoder(job *functions.Job, spec functions.CloudEvents) router.Encoder {
	source := cmp.Or(spec.Source, "/weir/"+job.Namespace+"/"+qualified.Name(job.Name))
	return func(r *router.EgressRecord) error {
		event := attributes{
			"specversion": "1.0", "id": rand.Text(), "source": source, "type": spec.Type,
			"time": time.UnixMilli(r.Time).UTC().Format(time.RFC3339Nano), dataContentType: "application/octet-stream",
		}
		if json.Valid(r.Value) {
			event[dataContentType] = "application/json"
		}
		r.Ext = event.takeHeaders(r.Ext)
		if err := event.check(); err != nil {
			return err
		}
		if spec.Mode == functions.CloudEventsStructured {
			return event.writeStructured(r)
		}
		event.writeBinary(r)
		return nil
	}
}

// takeHeaders sets the attributes that ext has headers for, and returns a copy of the rest.
func (a attributes) takeHeaders(ext []byte) (rest []byte) {
	for tag, content := range functions.Exts(ext) {
		key, value, _ := functions.SplitHeader(content)
		name, isAttribute := strings.CutPrefix(string(key), "ce_")
		if strings.EqualFold(string(key), contentType) {
			name, isAttribute = dataContentType, true
		}
		if tag == functions.TagHeader && isAttribute {
			a[name] = string(value)
		} else {
			rest = functions.AppendExt(rest, tag, content)
		}
	}
	return rest
}

func (a attributes) check() error {
	for name, value := range a {
		switch {
		case name == "data" || !attributeName.MatchString(name):
			return fmt.Errorf("%.80q is not a CloudEvents attribute; use lower-case letters and digits after ce_", name)
		case !utf8.ValidString(value):
			return fmt.Errorf("CloudEvents attribute %.80s is not UTF-8", name)
		case value == "" && name == "type":
			return fmt.Errorf("the CloudEvent has no %s; set cloudEvents.type on the egress, or a ce_type header", name)
		case value == "" && (name == "id" || name == "source"), name == "specversion" && value != "1.0":
			return fmt.Errorf("header ce_%s cannot be %.20q; omit it to use the default", name, value)
		}
	}
	if _, err := time.Parse(time.RFC3339, strings.ToUpper(a["time"])); err != nil {
		return fmt.Errorf("header ce_time is %.80q, which is not an RFC 3339 timestamp", a["time"])
	}
	return nil
}

func (a attributes) writeBinary(r *router.EgressRecord) {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		key := "ce_" + name
		if name == dataContentType {
			key = contentType
		}
		r.Ext = functions.AppendHeader(r.Ext, []byte(key), []byte(a[name]))
	}
}

func (a attributes) writeStructured(r *router.EgressRecord) (err error) {
	event := map[string]any{}
	for name, value := range a {
		event[name] = value
	}
	switch mediaType := a[dataContentType]; {
	case len(r.Value) == 0:
	case isJSON(mediaType):
		event["data"] = json.RawMessage(r.Value)
	case strings.HasPrefix(mediaType, "text/") && utf8.Valid(r.Value):
		event["data"] = string(r.Value)
	default:
		event["data_base64"] = r.Value
	}
	if r.Value, err = json.Marshal(event); err != nil {
		return fmt.Errorf("the content type is %.80q, but the value is not JSON", a[dataContentType])
	}
	r.Ext = functions.AppendHeader(r.Ext, []byte(contentType), []byte("application/cloudevents+json"))
	return nil
}
