package facts

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var commitTime = time.Unix(100, 0)

// committed returns checkpoint 8, which follows m with the acknowledgements of two workers.
func committed(m checkpoint.Manifest, a, b wire.Acknowledge) *checkpoint.Manifest {
	next := m
	next.Number, next.Time = 8, commitTime
	Commit(&m, &next, &coordinator.Epoch{Acks: map[string]*wire.Acknowledge{"a": &a, "b": &b}}, &functions.Job{})
	return &next
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func warning(code, text string) checkpoint.Warning {
	return checkpoint.Warning{Warning: functions.Warning{Code: code, Text: text}}
}

func TestPausedRunsAreKnownOnlyIfEveryPartIs(t *testing.T) {
	for name, test := range map[string]struct{ before, a, b, want *int64 }{
		"all known":         {new(int64(5)), new(int64(2)), new(int64(-3)), new(int64(4))},
		"not counted yet":   {nil, new(int64(2)), new(int64(0)), nil},
		"older TaskManager": {new(int64(5)), new(int64(2)), nil, nil},
	} {
		m := committed(checkpoint.Manifest{PausedRuns: test.before}, wire.Acknowledge{PausedRuns: test.a}, wire.Acknowledge{PausedRuns: test.b})
		expect(t, name, m.PausedRuns, test.want)
	}
}

func TestACommitStampsWarningsAndKeepsTheLatestOfEach(t *testing.T) {
	old := checkpoint.Warnings{warning("repeated", "first"), warning("other", "stays")}
	m := committed(checkpoint.Manifest{Warnings: old},
		wire.Acknowledge{Warnings: checkpoint.Warnings{warning("repeated", "second")}},
		wire.Acknowledge{Warnings: checkpoint.Warnings{warning("repeated", "third")}})
	latest := warning("repeated", "third")
	latest.Checkpoint, latest.Time = 8, commitTime
	expect(t, "warnings", m.Warnings, checkpoint.Warnings{old[1], latest})
}

func TestANewVersionKeepsOnlyWarningsAboutState(t *testing.T) {
	lasting := checkpoint.Warnings{warning(functions.WarningChainedWindows, ""), warning(erased.WarningMarkers, ""), warning("rows-outdated", "")}
	m := &checkpoint.Manifest{Warnings: lasting.With(warning("rounded-number", ""))}
	NewVersion(m)
	expect(t, "warnings", m.Warnings, lasting)
}

func TestAPurgeRemovesTheTextsOfWarnings(t *testing.T) {
	m := &checkpoint.Manifest{Warnings: checkpoint.Warnings{warning("rounded-number", "key ann")}}
	Purge(m)
	if w := m.Warnings[0]; w.Code != "rounded-number" || strings.Contains(w.Text, "ann") {
		t.Errorf("got %+v", w)
	}
}

func TestTotalsAreIncompleteAfterAnEarlierRelease(t *testing.T) {
	late := func(n uint64, incomplete bool) *checkpoint.Totals {
		return &checkpoint.Totals{Late: map[string]uint64{"f": n}, Incomplete: incomplete}
	}
	ack, ran := wire.Acknowledge{Totals: late(1, false)}, []checkpoint.FileRef{{}}
	expect(t, "first epoch", committed(checkpoint.Manifest{}, ack, ack).Totals, late(2, false))
	expect(t, "later epoch", committed(checkpoint.Manifest{Snapshots: ran, Totals: late(5, false)}, ack, ack).Totals, late(7, false))
	expect(t, "older JobManager", committed(checkpoint.Manifest{Snapshots: ran}, ack, ack).Totals, late(2, true))
	expect(t, "older TaskManager", committed(checkpoint.Manifest{}, ack, wire.Acknowledge{}).Totals, late(1, true))
}

func TestACommitMergesLettersAndReplacesLoads(t *testing.T) {
	m := committed(
		checkpoint.Manifest{Letters: []checkpoint.LetterCount{{Group: 1, Stored: 1}, {Group: 2, Stored: 2}}, Loads: checkpoint.Loads{{Ingress: "in", Remaining: 100}}},
		wire.Acknowledge{Letters: []checkpoint.LetterCount{{Group: 2, Stored: 5}}, Loads: checkpoint.Loads{{Ingress: "in", Stage: checkpoint.LoadDone}}, PagedMaps: true, WindowTransfers: true},
		wire.Acknowledge{Loads: checkpoint.Loads{{Ingress: "in", Remaining: 3}}})
	expect(t, "letters", m.Letters, []checkpoint.LetterCount{{Group: 1, Stored: 1}, {Group: 2, Stored: 5}})
	expect(t, "loads", m.Loads, checkpoint.Loads{{Ingress: "in", Remaining: 3}})
	expect(t, "paged maps", m.PagedMaps, true)
	expect(t, "window transfers", m.WindowTransfers, true)
}

func TestAnAttemptRestartsEventTimeOnlyForUnboundedInput(t *testing.T) {
	m := &checkpoint.Manifest{EventTime: &checkpoint.EventTime{Input: functions.EndOfTime, Late: 3}}
	Attempt(m, &functions.Job{})
	expect(t, "without input", m.EventTime.Input, functions.EndOfTime)
	Attempt(m, &functions.Job{Ingresses: []functions.Ingress{{}}})
	expect(t, "with input", m.EventTime, &checkpoint.EventTime{Input: functions.NoWatermark, Late: 3})
}

func TestOnlyAJobWhoseHostsKeepStateHasOrigins(t *testing.T) {
	m := &checkpoint.Manifest{Time: commitTime}
	Attempt(m, &functions.Job{Standby: 1})
	expect(t, "with a standby", m.Origins, []checkpoint.Origin{{ID: commitTime.UnixNano()}})
	Attempt(m, &functions.Job{})
	expect(t, "without", m.Origins, nil)
}

func TestARestoreNotesItsIDAndClearsNoFlag(t *testing.T) {
	m := &checkpoint.Manifest{PagedMaps: true}
	Restore(m, &checkpoint.Manifest{Sent: true, Restored: 3}, &functions.Job{}, 9)
	expect(t, "manifest", m, &checkpoint.Manifest{PagedMaps: true, Sent: true, Restored: 9})
}

// Otherwise earlier releases could not read the savepoints of any restored job.
func TestASavepointWithoutErasuresForgetsTheLastRestore(t *testing.T) {
	m := &checkpoint.Manifest{Restored: 3}
	Savepoint(m)
	expect(t, "restore", m.Restored, 0)
}

func TestASavepointKeepsARestoreOnlyWhileWorkMayBeBehind(t *testing.T) {
	for _, c := range []struct {
		output       string
		acknowledged int64
		kept         bool
	}{{"skip", 0, true}, {"skip", 95_000, true}, {"skip", 85_000, false}, {"publish", 0, false}} {
		m := &checkpoint.Manifest{Time: commitTime, Restored: 3, RestoredAt: 1, Unfinished: []checkpoint.FileRef{{}}}
		OpenReport(m, 1, 2, true)
		m.Report.RepeatedOutput, m.Report.Acknowledged, m.Report.Rewound = c.output, c.acknowledged, 10_000
		Savepoint(m)
		if (m.Restored != 0) != c.kept || (m.RestoredAt != 0) != c.kept || (len(m.Unfinished) > 0) != c.kept || c.kept && m.Report.Time == 0 {
			t.Errorf("%+v: got %+v", c, m)
		}
	}
}

func TestAnEditChangesOnlyWhatItsStepReports(t *testing.T) {
	files, w := []checkpoint.FileRef{{Name: "f"}}, warning("lost", "")
	before := checkpoint.Manifest{Time: commitTime, Snapshots: files, PausedRuns: new(int64(2)), Origins: []checkpoint.Origin{{ID: 1}}}
	m := before
	Edit(&m, Edited{})
	expect(t, "empty step", m, before)
	letters := []checkpoint.LetterCount{{Group: 1, Stored: 1}}
	Edit(&m, Edited{Begun: true, PagedMaps: true, EndedRuns: true, Letters: letters, Erasures: files, Warning: &w})
	expect(t, "full step", m, checkpoint.Manifest{
		Time: commitTime, Snapshots: files, Patches: files, Origins: []checkpoint.Origin{{ID: commitTime.UnixNano()}},
		PagedMaps: true, Letters: letters, Erasures: files, Warnings: checkpoint.Warnings{w},
	})
}
