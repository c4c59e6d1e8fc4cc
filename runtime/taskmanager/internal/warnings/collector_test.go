package warnings

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestOnlyLinesWithACodeBecomeWarnings(t *testing.T) {
	var c Collector
	written := 0
	guest := c.JobLog(func(int, []byte) { written++ })
	const rounded = "JSON number 1 at id is rounded; to keep its digits, wrap the schema in weir.exact"
	for _, text := range []string{"[weir:odd] first", "stock is low", "[weir:No Code] x", rounded, "[weir:odd] second"} {
		guest(abi.LogWarn, append(abi.LogContext{Function: "t/f", Key: "k"}.Append(nil), text...))
	}
	guest(abi.LogInfo, []byte("[weir:info] x"))
	log := c.Logger(slog.New(slog.DiscardHandler)).With("task", 1)
	log.Warn("retrying")
	log.Warn("lost", "warning", "input-lost", "subject", "in", "records", 3)

	var got []string
	pending := c.Pending()
	for _, w := range c.Seal() {
		got = append(got, w.Code+" "+w.String())
	}
	if want := []string{"rounded-number t/f: " + rounded, "odd t/f: second", "input-lost in: lost (records=3)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if written != 6 || !pending || c.Pending() {
		t.Errorf("%d lines were logged; pending before the seal: %t, after it: %t", written, pending, c.Pending())
	}
}

func TestAFloodIsBoundedAndHidesNoOtherCode(t *testing.T) {
	var c Collector
	c.Raise(functions.Warning{Code: "rare"})
	for i := range 100 {
		c.Raise(functions.Warning{Code: "flood", Subject: fmt.Sprint(i), Text: strings.Repeat("é", 5000)})
	}
	got := c.Seal()
	last := got[len(got)-1]
	if len(got) != checkpoint.MaxWarnings || got[0].Code != "rare" || last.Subject != "99" || len(last.Text) > 600 || !utf8.ValidString(last.Text) {
		t.Errorf("got %d warnings, from %+v to %+v", len(got), got[0], last)
	}
}
