//go:build typescript

package tsbuild_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// BenchmarkStreamedAnswer reports the fuel of answers whose tokens arrive one by one. It fails if a
// turn exceeds the default limits, or a run leaves the cache. It needs npm ci in sdk/typescript/clients.
func BenchmarkStreamedAnswer(b *testing.B) {
	g := start(b, "clients/app", wasm.Limits{})
	for _, client := range []string{"openai", "ai"} {
		for _, size := range []struct{ runs, tokens int }{{1, 1600}, {2, 16000}, {30, 200}} {
			b.Run(fmt.Sprintf("%s/%dx%d", client, size.runs, size.tokens), func(b *testing.B) {
				for b.Loop() {
					streamAnswers(b, g, "app/"+client, size.runs, size.tokens)
				}
			})
		}
	}
}

func streamAnswers(b *testing.B, g *guest, function string, count, tokens int) {
	index := slices.IndexFunc(g.functions, func(f functions.FunctionSpec) bool { return f.Type.String() == function })
	runs := make([]answer, count)
	for i := range runs {
		runs[i] = answer{tokens: tokens, events: []abi.Record{{Kind: abi.RecordStart, Flags: abi.FlagOrdered, Key: make([]byte, 16)}}}
	}
	var total, highest int64
	for turn := uint64(0); !runs[0].done; turn++ {
		for i := range runs {
			event := runs[i].events[0]
			runs[i].events = runs[i].events[1:]
			event.Time = 1
			activation := abi.Activation{From: turn, To: turn + 1, Version: 1}
			reply, err := workflow.Invoke(g.Call, uint16(index), fmt.Append(nil, i), 0)(event.Append(activation.Append(nil)))
			check(b, err)
			total, highest = total+g.Fuel(), max(highest, g.Fuel())
			for len(reply) > 0 {
				var command abi.Record
				reply, _ = command.Parse(reply)
				runs[i].apply(b, &command)
			}
		}
	}
	b.ReportMetric(float64(total)/float64(count*tokens), "fuel/token")
	b.ReportMetric(float64(highest), "max-fuel/turn")
}

// answer plays the host and the model for one run.
type answer struct {
	tokens, parts int
	events        []abi.Record
	done          bool
}

func (a *answer) apply(b *testing.B, command *abi.Record) {
	result := abi.Record{Kind: abi.RecordResult, Step: command.Step, Status: 200}
	switch {
	case command.Kind == abi.RecordMiss || command.Kind == abi.RecordFail:
		b.Fatalf("after %d parts: got %+v", a.parts, command)
	case command.Kind == abi.RecordReturn:
		a.done = true
		if string(command.Value) != strings.Repeat("語", a.tokens) {
			b.Fatalf("got %d bytes for %d tokens", len(command.Value), a.tokens)
		}
	case command.Kind == abi.RecordSleep && command.Flags&abi.FlagMarker != 0:
		a.events = append(a.events, result)
	case command.Kind == abi.RecordRequest || strings.HasPrefix(string(command.Name), abi.StreamPrefix):
		result.Ext = abi.AppendHeader(nil, abi.HeaderMore, []byte("1"))
		if a.parts < a.tokens {
			result.Value = fmt.Appendf(nil, `data: {"id":"%0170d","choices":[{"index":0,"delta":{"content":"語"},"finish_reason":"stop"}]}`+"\n\n", 0)
		}
		a.parts++
		a.events = append(a.events, result)
	}
}
