package restore

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAReplicaContinuesOnlyItsOwnHistory(t *testing.T) {
	r := &replica{State: &State{}, through: 7, touched: statestore.Point{Origin: 1, Checkpoint: 8}}
	for name, c := range map[string]struct {
		epoch, base uint64
		origins     []checkpoint.Origin
		want        bool
	}{
		"same attempt":       {9, 7, []checkpoint.Origin{{ID: 1}}, true},
		"later attempt":      {12, 0, []checkpoint.Origin{{ID: 1}, {ID: 2, After: 8}}, true},
		"compacted":          {9, 8, []checkpoint.Origin{{ID: 1}}, false},
		"log is truncated":   {7, 0, []checkpoint.Origin{{ID: 1}}, false},
		"numbers used again": {12, 0, []checkpoint.Origin{{ID: 1}, {ID: 2, After: 7}}, false},
		"unknown history":    {9, 0, nil, false},
	} {
		m := &checkpoint.Manifest{KeyGroups: 2, Origins: c.origins, Snapshots: []checkpoint.FileRef{{Number: c.epoch}}, Bases: []checkpoint.FileRef{{Number: c.base}}}
		if got := (&replicas{layout: layoutOf(job)}).reaches(r, m); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAReplicaDropsStaleAlarmsAndExpiredEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, rounds = 100, 200
		r := &replica{State: newState()}
		defer r.Close()
		for round := range int64(rounds) {
			primary, block := timers.New(0, 2, nil), statestore.NewBlockWriter(0, nil)
			for key := range keys {
				name := []byte(strconv.Itoa(key))
				timer := primary.Schedule(0, &timers.Delayed{Due: 1 + round, Token: name, Event: key%2 == 0, Message: functions.Message{Key: name, SenderKey: name}})
				block.Add(&timer)
				block.Add(&statestore.Entry{Key: strconv.AppendInt(nil, round*keys+int64(key), 10), Present: true, Expires: time.Now().UnixMilli() + 1})
			}
			time.Sleep(time.Minute)
			if err := errors.Join(r.load(0, block.Bytes()), r.tidy(func() bool { return false })); err != nil {
				t.Fatal(err)
			}
		}
		r.Timers.Start()
		if n := r.Backend.State(0).Keys; n > 3*keys {
			t.Errorf("%d expired entries remain", n)
		}
		for _, index := range []*timers.Index{r.Timers, r.Timers.Event(0).Index} {
			alarms := index.Next(rounds, make([]timers.Alarm, keys*rounds))
			live, err := index.Find(r.Backend, 0, alarms)
			if err != nil || len(live) != keys/2 || len(alarms) > timers.PruneThreshold {
				t.Errorf("%d alarms find %d timers, error %v; want %d timers", len(alarms), len(live), err, keys/2)
			}
		}
	})
}
