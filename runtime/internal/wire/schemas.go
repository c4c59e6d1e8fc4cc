package wire

import (
	"strings"

	"github.com/weir-run/weir/functions"
)

// usesSchemaOptions includes expressions over record names, which an older release does not provide.
func usesSchemaOptions(t functions.IngressTopic) bool {
	return t.ReaderSchema != "" || t.ReaderSubject != "" || t.LogicalTypes == functions.LogicalTypesConvert ||
		t.RecordNames != "" || strings.Contains(t.Filter+t.Key+t.EventTime, "weir_type")
}
