package wire

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
)

func usesEventTimeUnit(v *Version) bool {
	return anyTopic(func(t functions.IngressTopic) bool { return t.EventTimeUnit != "" })(v) ||
		slices.ContainsFunc(v.Job.Webhooks, func(w functions.Webhook) bool { return w.EventTimeUnit != "" })
}

func usesSignatureScheme(v *Version) bool {
	return slices.ContainsFunc(v.Job.Webhooks, func(w functions.Webhook) bool { return w.Signature != "" })
}

func usesCSVOptions(in functions.Ingress) bool {
	f := in.File
	return f != nil && (f.Untrimmed || len(f.ColumnNames) > 0 || slices.Contains(slices.Collect(maps.Values(f.Columns)), functions.ColumnInteger))
}
