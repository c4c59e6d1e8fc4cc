package workflowtrace

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// host records the effects of a run in the notation of traces, and serves its one setting.
type host struct {
	abi.Maps // nil: a workflow has no maps

	values   map[workflow.ID][]byte
	calls    map[string]step // by key or path
	timers   []step          // ordered by due time
	requests []string        // the paths of those in flight
	setting  string
	effects  []string
	reports  bool // new events ask for reads, which must not change the commands of a later replay
	reads    []workflow.Read
}

type step struct {
	run    uint64
	number uint32
	due    int64
}

func (h *host) effect(format string, args ...any) {
	h.effects = append(h.effects, strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (h *host) Get(id workflow.ID) []byte                 { return h.values[id] }
func (h *host) Put(id workflow.ID, value []byte, _ int64) { h.values[id] = value }
func (h *host) CancelChild(_ uint64, p *workflow.Pending) { h.effect("cancel %s", p.Key) }
func (h *host) Notify([]byte, *abi.Record)                {}
func (h *host) Random(b []byte)                           { rand.Read(b) }
func (h *host) Begin()                                    {}

var targets = map[abi.RecordKind]string{abi.RecordCall: "trace/fn", abi.RecordSend: "trace/fn", abi.RecordRequest: "svc", abi.RecordEmit: "out"}

func (h *host) Check(c *abi.Record) (child bool, err error) {
	if child = string(c.Name) == "trace/saga"; !child && string(c.Name) != targets[c.Kind] {
		err = fmt.Errorf("the target is %q, want %q", c.Name, targets[c.Kind])
	}
	return child, err
}

func (h *host) Apply(run uint64, c *abi.Record) {
	h.calls[string(c.Key)] = step{run: run, number: c.Step}
	switch c.Kind {
	case abi.RecordCall:
		h.effect("call %s %s", c.Key, c.Value)
	case abi.RecordRequest:
		h.requests = append(h.requests, string(c.Key))
		h.effect("request %s %s %s", c.Aux, c.Key, c.Value)
	case abi.RecordSend:
		h.effect("send %s %s", c.Key, c.Value)
	case abi.RecordEmit:
		h.effect("emit %s", c.Value)
	}
}

func (h *host) ChecksReads(event *abi.Record) bool {
	return h.reports && event.Flags&abi.FlagReplayed == 0
}

func (h *host) CheckRead(read *workflow.Read) error {
	h.reads = append(h.reads, *read)
	return nil
}

func (h *host) Answer(_ int64, result *abi.Record) {
	h.effect("answer %d %s", result.Status, result.Value)
}

func (h *host) AbortRequest(_ uint64, number uint32) {
	h.requests = slices.DeleteFunc(h.requests, func(path string) bool {
		aborted := number == 0 || h.calls[path].number == number
		if aborted {
			h.effect("abort %s", path)
		}
		return aborted
	})
}

// Warn records one effect for consecutive refusals.
func (h *host) Warn(code, _ string) {
	if code == "step-refused" && (len(h.effects) == 0 || h.effects[len(h.effects)-1] != "refused") {
		h.effect("refused")
	}
}

func (h *host) SetTimer(run uint64, number uint32, due int64) {
	h.timers = append(h.timers, step{run, number, due})
	slices.SortStableFunc(h.timers, func(a, b step) int { return cmp.Compare(a.due, b.due) })
}

func (h *host) CancelTimer(number uint32) {
	h.timers = slices.DeleteFunc(h.timers, func(s step) bool { return s.number == number })
}

func (h *host) MapGet(_, index int, key, out []byte) int {
	if index != abi.ConfigMap || string(key) != "mode" || h.setting == "" {
		return abi.MapAbsent
	}
	copy(out, h.setting)
	return len(h.setting)
}
