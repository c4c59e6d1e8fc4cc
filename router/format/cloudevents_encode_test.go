package format

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// encodeEvent returns the encoded value and headers, or the error.
func encodeEvent(mode, value, headers string) string {
	r := router.EgressRecord{Value: []byte(value), Time: 1500}
	for header := range strings.FieldsSeq(headers) {
		key, value, _ := strings.Cut(header, "=")
		r.Ext = functions.AppendHeader(r.Ext, []byte(key), []byte(value))
	}
	encode := CloudEventEncoder(&functions.Job{Namespace: "n", Name: "j"}, functions.CloudEvents{Mode: mode, Type: "paid"})
	if err := encode(&r); err != nil {
		return err.Error()
	}
	text := string(r.Value)
	for key, value := range router.Headers(r.Ext) {
		text += fmt.Sprintf(" %s=%s", key, value)
	}
	return text
}

func TestCloudEventEncoder(t *testing.T) {
	for _, c := range []struct{ mode, value, headers, want string }{
		{"", `{"n":1}`, "ce_id=7 x=y", `{"n":1} x=y content-type=application/json ce_id=7 ce_source=/weir/n/j ce_specversion=1.0 ce_time=1970-01-01T00:00:01.5Z ce_type=paid`},
		{"structured", `{"n":1}`, "ce_id=7 ce_type=sent x=y", `{"data":{"n":1},"datacontenttype":"application/json","id":"7","source":"/weir/n/j",` +
			`"specversion":"1.0","time":"1970-01-01T00:00:01.5Z","type":"sent"} x=y content-type=application/cloudevents+json`},
		{"structured", "\xff", "", `{"data_base64":"/w==","datacontenttype":"application/octet-stream"`},
		{"structured", "12", "Content-Type=text/plain", `{"data":"12","datacontenttype":"text/plain"`},
		{"structured", "{", "content-type=application/json", "the value is not JSON"},
		{"", "1", "ce_type=", "set cloudEvents.type"},
		{"", "1", "ce_id=", "header ce_id cannot be"},
		{"", "1", "ce_data=1", "not a CloudEvents attribute"},
		{"", "1", "ce_time=today", "not an RFC 3339 timestamp"},
	} {
		if got := encodeEvent(c.mode, c.value, c.headers); !strings.Contains(got, c.want) {
			t.Errorf("%s %q %s:\n got %s\nwant %s", c.mode, c.value, c.headers, got, c.want)
		}
	}
	if first, second := encodeEvent("", "1", ""), encodeEvent("", "1", ""); first == second {
		t.Errorf("two events have the same ID: %s", first)
	}
}
