package workflows

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

const (
	// maxQueuedFirings has room for the largest maxMissed of a schedule.
	maxQueuedFirings = 1000
	gateStep         = stepresult.GateStep
	// The kinds of a gate's values.
	gateBounds = 'g' // u32 first, u32 next, little-endian
	gateFiring = 'f' // a workflow.Entry with the schedule's name, and the run's key and input
)

// gate keeps the runs of a schedule from overlapping. It is a queue of firings, stored like a journal
// at the schedule's own key, which needs no run. It calls the first firing's run as a parent would, and
// removes the firing when the result arrives. State and messages share checkpoints, so this is exact.
type gate struct {
	*run
	first, next uint32
}

func (r *run) gate() *gate {
	g := &gate{run: r}
	if b := r.Get(workflow.ID{Kind: gateBounds}); len(b) == 8 {
		g.first, g.next = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	}
	return g
}

func (g *gate) save() {
	var b []byte
	if g.first != g.next {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, g.first), g.next)
	}
	g.Put(workflow.ID{Kind: gateBounds}, b, 0)
}

func (g *gate) oldest() (*abi.Record, error) {
	e, err := workflow.ParseEntry(g.Get(workflow.ID{Kind: gateFiring, Number: g.first}))
	if err != nil {
		return nil, fmt.Errorf("workflow %s, schedule key %q: %w", g.function.Name, g.message.Key, err)
	}
	return &e.Event, nil
}

// policy returns that of a schedule, or "" if it no longer starts this workflow.
func (g *gate) policy(id []byte) functions.OverlapPolicy {
	all := g.driver.Scope.Plan.Job.Schedules
	i := slices.IndexFunc(all, func(s functions.Schedule) bool { return s.ID == string(id) && s.Target == g.function.Name })
	if i < 0 || g.function.Workflow == nil {
		return ""
	}
	return all[i].Overlap
}

// fire starts, queues or skips the run with the given key.
func (g *gate) fire(m *functions.Message, key []byte) error {
	firing := abi.Record{Name: []byte(output.OriginTopic(m.Ext)), Key: key, Value: m.Value, Ext: appendVisible(nil, m.Ext), Time: m.Time}
	if g.driver.Scope.Secret != nil {
		start := functions.Message{Key: key, Ext: m.Ext} // as it would be without a gate
		firing.Ext = identity.Of(&start).Append(identity.Inherit(firing.Ext, m.Ext))
	}
	if g.first == g.next {
		g.start(&firing)
	} else {
		current, err := g.oldest()
		if err != nil {
			return err
		}
		cause := fmt.Sprintf("run %q has not finished", current.Key)
		switch {
		case g.policy(firing.Name) == functions.OverlapSkip && !(g.driver.Calls.Holds.InJob() && g.hadStarted(&firing)):
			g.skip(&firing, cause)
			return nil
		case g.next-g.first > maxQueuedFirings:
			g.skip(&firing, cause)
			g.warn("schedule-backlog", "run skipped", fmt.Sprintf("%s, and %d runs wait for it; end that run, or set overlap to skip or allow", cause, maxQueuedFirings))
			return nil
		}
		g.report(&firing, "run queued", cause)
	}
	g.Put(workflow.ID{Kind: gateFiring, Number: g.next}, (&workflow.Entry{Event: firing}).Encode(), 0)
	g.next++
	g.save()
	return nil
}

// advance handles the end of the current run.
func (g *gate) advance() error {
	defer g.save()
	for g.first != g.next {
		g.Put(workflow.ID{Kind: gateFiring, Number: g.first}, nil, 0)
		g.first++
		if g.first == g.next {
			break
		}
		firing, err := g.oldest()
		if err != nil {
			return err
		}
		if policy := g.policy(firing.Name); policy != "" && (policy != functions.OverlapSkip || g.hadStarted(firing)) {
			g.start(firing)
			break
		}
		g.skip(firing, "its schedule was removed, or no longer queues runs")
	}
	return nil
}

// hadStarted reports whether a firing started its run before a restore. It is then not skipped merely
// because a held call prolongs the run before it.
func (g *gate) hadStarted(firing *abi.Record) bool {
	start, _ := g.turnOf(firing)
	start.Run = functions.Hash(firing.Key) + uint64(g.message.Target)
	return g.driver.Scope.Times.Get(start.Key(inputlog.Received, 0)) != 0
}

func (g *gate) start(firing *abi.Record) {
	g.driver.effects.Deliver(&functions.Message{
		Target: g.message.Target, Key: firing.Key, Sender: functions.NoSender, Kind: functions.KindSend, Time: firing.Time, Value: firing.Value,
		Ext: stepresult.AppendCaller(bytes.Clone(firing.Ext), tags.Caller, &g.message, 0, gateStep),
	})
}

func (g *gate) skip(firing *abi.Record, cause string) {
	g.driver.Scope.Stats.Skipped.Add(1)
	g.report(firing, "run skipped", cause)
}

func (g *gate) report(firing *abi.Record, outcome, cause string) {
	g.driver.Output.LogToJob(abi.LogInfo, g.function.Name.String(), string(firing.Key), outcome, cause)
}
