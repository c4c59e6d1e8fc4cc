package facts_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/regroup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// layout has the fields that identify a manifest, or list its state, messages and output.
var layout = []string{
	"Format", "Number", "Term", "Claim", "Attempt", "UID", "Job", "Version", "KeyGroups", "Parallelism", "Time", "Epoch", "Final",
	"Bases", "Deltas", "Snapshots", "Segments", "Lanes", "Inline",
}

func TestEachFieldOfAManifestHasACompleteRow(t *testing.T) {
	rows := facts.Rules()
	for field := range reflect.TypeFor[checkpoint.Manifest]().Fields() {
		row := rows[field.Name]
		delete(rows, field.Name)
		if row == nil && !slices.Contains(layout, field.Name) {
			t.Errorf("Manifest.%s has no row in table.go", field.Name)
		}
		for operation, rule := range row {
			if rule == "" {
				t.Errorf("the row of %s has no rule for %s", field.Name, operation)
			}
		}
		saved := row != nil && row["savepoint"] != "drop" && field.Name != "SavedLanes" // Savepoint.Lanes holds those
		if tagged := field.Tag.Get("savepoint") != ""; tagged != saved {
			t.Errorf(`Manifest.%s must have the tag savepoint:"FEATURE" unless its row drops it from savepoints`, field.Name)
		}
	}
	for field := range rows {
		t.Errorf("the row %s names no field of Manifest", field)
	}
}

// operation changes m, whose restore point is earlier, as the JobManager does. It returns the result.
type operation func(t *testing.T, storage checkpoint.Storage, m, earlier *checkpoint.Manifest) (*checkpoint.Manifest, error)

var operations = map[string]operation{
	"commit": func(_ *testing.T, _ checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		e := &coordinator.Epoch{Acks: map[string]*wire.Acknowledge{"tm": {}}}
		next := manifests.Next(m, e, nil, m.Time)
		facts.Commit(m, next, e, &functions.Job{})
		return next, nil
	},
	"attempt": func(_ *testing.T, _ checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		facts.Attempt(m, &functions.Job{})
		return m, nil
	},
	"version": func(_ *testing.T, _ checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		facts.NewVersion(m)
		return m, nil
	},
	"savepoint": func(t *testing.T, storage checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		facts.Savepoint(m)
		s := &checkpoint.Savepoint{Name: "s", Versions: []functions.Job{{}}}
		if err := errors.Join(s.Begin(t.Context(), storage), s.Write(t.Context(), storage, m, nil), s.Complete(t.Context(), storage)); err != nil {
			return nil, err
		}
		s, err := checkpoint.ReadSavepoint(t.Context(), storage, "s")
		if err != nil {
			return nil, err
		}
		saved := s.Manifest()
		for i := range saved.Erasures { // a copy has another name
			saved.Erasures[i].Name, saved.Erasures[i].Number = m.Erasures[i].Name, m.Erasures[i].Number
		}
		return saved, nil
	},
	"backup": func(_ *testing.T, _ checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		body, err := checkpoint.EncodeManifest(facts.Backup(m))
		if err != nil {
			return nil, err
		}
		return checkpoint.DecodeManifest(body)
	},
	"point": func(t *testing.T, storage checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		p, err := points.Of(*m, &registry.Version{}).Write(t.Context(), storage, "point", registry.Requested)
		if err != nil {
			return nil, err
		}
		c, err := points.Read(t.Context(), storage, &p)
		if err != nil {
			return nil, err
		}
		return c.Manifest, nil
	},
	"restore": func(_ *testing.T, _ checkpoint.Storage, m, earlier *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		e := rewrite.Begin(nil, m, nil, &functions.Job{})
		e.ReturnTo(earlier, 9)
		return e.Finish(), nil
	},
	"regroup": func(_ *testing.T, _ checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		new(regroup.Result).Apply(m)
		return m, nil
	},
	"edit": func(_ *testing.T, _ checkpoint.Storage, m, earlier *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		e := rewrite.Begin(nil, m, nil, &functions.Job{})
		facts.Edit(m, facts.Edited{PagedMaps: true, EndedRuns: true, Letters: earlier.Letters, Erasures: earlier.Erasures, Warning: &earlier.Warnings[0]})
		return e.Finish(), nil
	},
	"replay": func(_ *testing.T, _ checkpoint.Storage, m, earlier *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		facts.Replay(m, earlier, earlier.Replay.Files, true, &earlier.Warnings[0])
		return m, nil
	},
	"purge": func(t *testing.T, storage checkpoint.Storage, m, _ *checkpoint.Manifest) (*checkpoint.Manifest, error) {
		e := rewrite.Begin(&rewrite.Files{Storage: storage, Prefix: "purged-"}, m, &functions.Dictionary{}, &functions.Job{})
		_, err := erase.New(erase.Keys(functions.TypeName{}, []string{"ann"}), nil).Apply(t.Context(), e, true)
		return e.Finish(), err
	},
}

// This test covers a new row without being edited.
func TestEachOperationFollowsTheTable(t *testing.T) {
	for name, run := range operations {
		t.Run(name, func(t *testing.T) {
			storage := &checkpoint.MemoryStorage{}
			m, earlier := sample(t, storage, 1), sample(t, storage, 2)
			got, err := run(t, storage, new(*m), earlier)
			if err != nil {
				t.Fatal(err)
			}
			fresh := &checkpoint.MemoryStorage{}
			if !reflect.DeepEqual(m, sample(t, fresh, 1)) || !reflect.DeepEqual(earlier, sample(t, fresh, 2)) {
				t.Error("a rule has modified a value that manifests share")
			}
			for field, row := range facts.Rules() {
				want := map[string]*checkpoint.Manifest{"keep": m, "drop": {}, "rewind": earlier}[row[name]]
				if want != nil && !reflect.DeepEqual(valueOf(got, field).Interface(), valueOf(want, field).Interface()) {
					t.Errorf("%s is %+v, but the rule %s gives %+v", field, valueOf(got, field), row[name], valueOf(want, field))
				}
			}
		})
	}
}

func TestUnfinishedWorkOutlastsTheReportAndThePointsBeforeItsAcknowledgement(t *testing.T) {
	for _, c := range []struct {
		reportTime int64
		logFrom    uint64
		kept       bool
	}{{1, 10, true}, {0, 9, true}, {0, 10, false}, {0, 0, false}} {
		m := &checkpoint.Manifest{Number: 7, KeyGroups: 1}
		facts.Replay(m, m, []checkpoint.FileRef{{Name: "description"}, {Name: "entries"}}, true, nil)
		m.Report.Time = 1
		m, _ = operations["commit"](t, nil, m, nil) // checkpoint 8, with an open report
		m.Report.Time, m.Report.Acknowledged, m.Input.From = c.reportTime, 1, c.logFrom
		next, _ := operations["commit"](t, nil, m, nil)
		if kept := len(next.Unfinished) == 1; kept != c.kept {
			t.Errorf("%+v: the next manifest has %v", c, next.Unfinished)
		}
	}
}

func TestTheTimesOfRunsOutlastTheReplayOnlyIfCallsAreHeld(t *testing.T) {
	for _, holdsCalls := range []bool{false, true} {
		m := &checkpoint.Manifest{Number: 7, KeyGroups: 1}
		facts.Replay(m, m, []checkpoint.FileRef{{Name: "description"}, {Name: "entries"}}, false, nil)
		facts.TimeRuns(m, checkpoint.FileRef{Name: "times"})
		facts.OpenReport(m, 1, 2, holdsCalls)
		m, _ = operations["commit"](t, nil, m, nil)
		m.Replay.Files = nil
		if next, _ := operations["commit"](t, nil, m, nil); len(m.RunTimes) != 1 || (len(next.RunTimes) == 1) != holdsCalls {
			t.Errorf("with held calls: %v, the manifests have %v and %v", holdsCalls, m.RunTimes, next.RunTimes)
		}
	}
}

func valueOf(m *checkpoint.Manifest, field string) reflect.Value {
	return reflect.ValueOf(m).Elem().FieldByName(field)
}

// sample returns a manifest without state. Its facts depend on the seed, and none is zero for 1.
func sample(t *testing.T, storage checkpoint.Storage, seed int) *checkpoint.Manifest {
	m := &checkpoint.Manifest{Number: 7, KeyGroups: 1}
	for field := range facts.Rules() {
		fill(valueOf(m, field), seed)
	}
	ledger, err := checkpoint.CreateSegment(t.Context(), storage, fmt.Sprint("ledger-", seed), 0, [][]byte{[]byte("hashes")})
	if err != nil {
		t.Fatal(err)
	}
	m.Erasures, m.Unfinished, m.RunTimes = []checkpoint.FileRef{ledger}, []checkpoint.FileRef{ledger}, []checkpoint.FileRef{ledger}
	return m
}

func fill(v reflect.Value, seed int) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(seed), 0).UTC()))
	case v.CanInt() || v.CanUint() || v.CanFloat():
		v.Set(reflect.ValueOf(seed).Convert(v.Type()))
	case v.Kind() == reflect.Bool:
		v.SetBool(seed == 1)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("text-", seed))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), seed)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), seed)
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, seed)
		fill(value, seed)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, seed)
		}
	}
}
