package main

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func invocationText(in *jobmanager.Invocation) string {
	return annotatedText(in, fmt.Sprintf("checkpoint %d", in.Checkpoint))
}

// annotatedText formats an invocation as a heading that ends with notes, and one indented line per item.
func annotatedText(in *jobmanager.Invocation, notes string) string {
	var text strings.Builder
	line := func(label string, parts ...string) {
		if parts = slices.DeleteFunc(parts, func(p string) bool { return p == "" }); len(parts) > 0 {
			fmt.Fprintf(&text, "  %-7s %s\n", label, escaped(strings.ReplaceAll(strings.Join(parts, " "), "\n", `\n`)))
		}
	}
	from := cmp.Or(addressText(in.Sender), in.Origin, in.Source)
	if in.Attempt > 1 {
		from += fmt.Sprintf(", attempt %d", in.Attempt)
	}
	if in.Batch > 1 {
		from += fmt.Sprintf(", last of %d messages", in.Batch)
	}
	fmt.Fprintf(&text, "%s  %s  from %s  %s\n", clock(in.Time), escaped(addressText(&in.KeyAddress)), escaped(from), notes)
	line("handler", in.Handler)
	if in.Redacted {
		line("input", "(hidden by omitRequests, like its values and logs)")
	} else {
		line("input", payloadText(&in.Input))
	}
	for _, s := range in.States {
		if s.Entry != nil {
			s.Name += "[" + payloadText(s.Entry) + "]"
		}
		switch before := cmp.Or(payloadText(s.Before), "(none)"); {
		case in.Redacted && s.Changed:
			line("state", s.Name+":", "(changed)")
		case in.Redacted:
			line("state", s.Name+":", "(unchanged)")
		case s.Changed:
			line("state", s.Name+":", before, "->", cmp.Or(payloadText(s.After), "(none)"))
		default:
			line("state", s.Name+":", before, "(unchanged)")
		}
	}
	for _, e := range in.Effects {
		due := ""
		if !e.Due.IsZero() {
			due = e.Due.Format(time.RFC3339)
		}
		status := ""
		if e.Status != 0 && e.Status != http.StatusOK {
			status = strconv.Itoa(e.Status)
		}
		line(e.Kind, addressText(e.To), e.Target, labeled("status", status), labeled("topic", e.Topic), labeled("key", payloadText(e.Key)),
			labeled("token", e.Token), labeled("due", due), payloadText(e.Value))
	}
	for _, l := range in.Logs {
		line("log", l.Level, l.Source, l.Text)
	}
	line("error", stacktrace.Strip(in.Error))
	if in.Omitted > 0 {
		line("omitted", plural(in.Omitted, "item"))
	}
	return text.String()
}

func labeled(label, text string) string {
	if text == "" {
		return ""
	}
	return label + "=" + text
}

func addressText(a *jobmanager.KeyAddress) string {
	if a == nil {
		return ""
	}
	return a.Function + " " + recordtext.FormatKey(cmp.Or(string(a.KeyBytes), a.Key))
}

// payloadText quotes empty and binary values. It returns "" only if p is nil.
func payloadText(p *jobmanager.Payload) string {
	if p == nil {
		return ""
	}
	if p.Size > 0 && p.Text == "" && len(p.Bytes) == 0 { // hidden, or cut entirely
		return "(" + size(int64(p.Size)) + ")"
	}
	text := cmp.Or(p.Text, strconv.Quote(string(p.Bytes)))
	if p.Truncated {
		text += "… (" + size(int64(p.Size)) + ")"
	}
	return text
}
