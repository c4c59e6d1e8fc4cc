package quotas

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestQuotasThatAreSetAtOnceAreAllKept(t *testing.T) {
	storage := &checkpoint.MemoryStorage{}
	var all sync.WaitGroup
	const namespaces = 20
	for n := range namespaces {
		all.Go(func() {
			quota := functions.Quota{Slots: int64(n) + 1}
			if table, err := writeQuota(t.Context(), storage, fmt.Sprint("n", n), quota); err != nil || table.Limits[fmt.Sprint("n", n)] != quota {
				t.Errorf("%+v, %v", table, err)
			}
		})
	}
	all.Wait()
	table, names, err := readQuotas(t.Context(), storage)
	if err != nil || len(table.Limits) != namespaces || table.Sequence < namespaces {
		t.Fatalf("%+v, %v", table, err)
	}
	again, err := writeQuota(t.Context(), storage, "n3", functions.Quota{Slots: 4})
	if err != nil || again.Sequence != table.Sequence {
		t.Errorf("what is set already is written: %d after %d, %v", again.Sequence, table.Sequence, err)
	}
	if len(names) > smallfile.Kept+3 {
		t.Errorf("%d tables are kept", len(names))
	}
}

func TestARepeatedQuotaSurvivesAPowerLoss(t *testing.T) {
	storage := &checkpoint.MemoryStorage{Fail: func(step, _ string) error {
		if step == "sync" {
			return errors.ErrUnsupported
		}
		return nil
	}}
	quota := functions.Quota{Slots: 4}
	if _, err := writeQuota(t.Context(), storage, "ads", quota); err == nil {
		t.Fatal("a failed sync was not reported")
	}
	if _, err := writeQuota(t.Context(), storage, "ads", quota); err != nil {
		t.Fatal(err)
	}
	storage.Crash()
	if table, _, err := readQuotas(t.Context(), storage); err != nil || table.Limits["ads"] != quota {
		t.Errorf("after a power loss: %+v, %v", table, err)
	}
}

func FuzzQuotas(f *testing.F) {
	table := &quotaTable{Sequence: 7, Limits: map[string]functions.Quota{"ads": {Slots: 4, Fuel: 4e9}}}
	b, err := table.encode()
	if err != nil {
		f.Fatal(err)
	}
	if read, err := decodeQuotas(b); err != nil || !reflect.DeepEqual(read, table) {
		f.Fatalf("%+v, %v", read, err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := decodeQuotas(b); err != nil && !errors.Is(err, checkpoint.ErrDamaged) && !errors.Is(err, checkpoint.ErrNewer) {
			t.Fatal(err)
		}
	})
}

func TestTaskManagersShareAQuotaByTheTasksThatTheyHave(t *testing.T) {
	told := map[string]functions.Quota{}
	q := New(nil, func(to string, m wire.Message) {
		share := m.(*wire.Share)
		told[to+" of "+share.Namespace] = share.Quota
	})
	for _, job := range []string{"a", "b"} {
		q.Record(job, Usage{namespace: "ads"})
	}
	q.Record("c", Usage{namespace: "other"})
	q.Place("a", map[string][]int{"t1": {0, 1}})
	q.Place("c", map[string][]int{"t1": {0}})
	limits := functions.Quota{Slots: 9, Fuel: functions.MaxRate, In: 1, State: 100}
	for i, step := range []struct {
		do   func()
		want map[string]functions.Quota
	}{
		{func() { q.apply(&quotaTable{Sequence: 1, Limits: map[string]functions.Quota{"ads": limits}}) },
			map[string]functions.Quota{"t1 of ads": {Fuel: functions.MaxRate, In: 1, State: 100}}},
		{func() { q.Place("b", map[string][]int{"t1": {0}, "t2": {1}}) },
			map[string]functions.Quota{"t1 of ads": {Fuel: functions.MaxRate / 4 * 3, In: 1, State: 75}, "t2 of ads": {Fuel: functions.MaxRate / 4, In: 1, State: 25}}},
		{func() { q.Place("a", nil) },
			map[string]functions.Quota{"t1 of ads": {Fuel: functions.MaxRate / 2, In: 1, State: 50}, "t2 of ads": {Fuel: functions.MaxRate / 2, In: 1, State: 50}}},
		{func() { q.apply(&quotaTable{Sequence: 1}) }, map[string]functions.Quota{}}, // it is known
		{func() { q.apply(&quotaTable{Sequence: 2, Limits: map[string]functions.Quota{"ads": {}}}) },
			map[string]functions.Quota{"t1 of ads": {}, "t2 of ads": {}}},
		{func() { q.Place("c", nil) }, map[string]functions.Quota{}},
	} {
		clear(told)
		if step.do(); !reflect.DeepEqual(told, step.want) {
			t.Errorf("step %d: told %+v, want %+v", i, told, step.want)
		}
	}
}
