package format

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func TestDoubtfulRecordsCauseOneWarning(t *testing.T) {
	type d = functions.Decoding
	const seven, old = "\x00\x00\x00\x00\x00\x00\x1c\x40", functions.Release020
	for _, c := range []struct {
		topic                        d
		schema, value, want, warning string
	}{
		{d{Key: "value == 5"}, "", `"5"`, "false 0", "suspicious-value"},
		{d{Key: `value == 5 || value == "5"`}, "", `"5"`, "true 0", ""},
		{d{Key: "type(value) == type(5) && value == 5"}, "", `"5"`, "false 0", ""},
		{d{EventTime: "value"}, "", "1500000000", "k 1500000000", "suspicious-value"},
		{d{EventTime: "value", EventTimeUnit: "ms"}, "", "1500000000", "k 1500000000", ""},
		{d{Key: "string(value / 2)"}, `"double"`, seven, "3.5 0", divisionCode},
		{d{Key: "string(value / 2)", Compatibility: old}, `"double"`, seven, "3 0", ""},
		{d{Key: "string(double(value) / 2.0)"}, `"double"`, seven, "3.5 0", ""},
		{d{Key: "value / 2"}, `"double"`, seven, "3 0", divisionCode},
		{d{Key: `value == "7" ? "" : string(value / 2)`}, `"double"`, seven, "3.5 0", "suspicious-value"},
		{d{}, `"bytes"`, "\x02a", `"AmE="`, "avro-bytes-prefix"},
		{d{Compatibility: old}, `"bytes"`, "\x02a", `"YQ=="`, ""},
		{d{Compatibility: functions.Release030}, `"bytes"`, "\x02a", `"AmE="`, ""},
		{d{}, `"bytes"`, "a", `"YQ=="`, ""},
	} {
		r := router.Record{Key: []byte("k"), Value: []byte(c.value)}
		if c.schema != "" {
			c.topic.Format, r.Value = "avro", framed(1, c.value)
		}
		var log strings.Builder
		decoder := decoder(c.topic, servingText(c.schema))
		decoder.WarnTo(slog.New(slog.NewTextHandler(&log, nil)), "in")
		expectDecoded(t, decoder, r, c.want)
		expectDecoded(t, decoder, r, c.want)
		if strings.Count(log.String(), "warning="+c.warning) != min(len(c.warning), 1) {
			t.Errorf("%+v: want the warning %q, got %s", c.topic, c.warning, &log)
		}
	}
}

func TestColumnWarningsAtDeployment(t *testing.T) {
	type d = functions.Decoding
	for topic, want := range map[d]string{
		{Filter: "value.n / 100 == 2"}:                                      "int(a) / int(b)",
		{Key: "(value.n + 1) / value.i * 2"}:                                "divides as a double",
		{Filter: `value.n != ""`}:                                           "always a number",
		{Filter: `value.n in ["", null]`}:                                   "always a number",
		{Filter: "value.n / 100 == 2", Compatibility: functions.Release030}: "[]",
		{Filter: "int(value.n) / 2 + value.n / 2.0 + value.i / 2 > 1"}:      "[]",
		{Key: "value.n / 10 * 10", EventTime: "value.n / value.i"}:          "[]",
	} {
		topic.Format = "csv"
		job := &functions.Job{Ingresses: []functions.Ingress{{
			File: &functions.FileSource{Columns: map[string]string{"n": "number", "i": "integer"}}, Topics: []functions.IngressTopic{{Decoding: topic}},
		}}}
		if got, err := fmt.Sprint(Warnings(job)), Check(job); err != nil || !strings.Contains(got, want) {
			t.Errorf("%+v: got %s and error %v, want %s", topic, got, err, want)
		}
	}
}
