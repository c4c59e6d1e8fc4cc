package quota

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

type sizes struct{ written, state int64 }

func (s *sizes) Activity() (written, pending int64) { return s.written, 0 }
func (s *sizes) Entries() (state, timers int64)     { return s.state, 0 }

func TestALargeJobLeavesTheDiskToSmallOnes(t *testing.T) {
	const mib = 1 << 20
	disk := NewDisk()
	disk.free.Store(200 * mib)
	fill := func() (*Gauge, *sizes) {
		data := &sizes{}
		g := NewGauge(&Job{Tenant: &Tenant{}, Disk: disk, LocalCheckpoints: true}, data)
		g.Open()
		for g.Update(); !g.Full() && data.state < 200*mib; g.Update() {
			data.written, data.state = data.written+mib, data.state+mib
		}
		g.Committed(g.Seal())
		return g, data
	}
	large, first := fill()
	_, second := fill()
	if free := disk.free.Load(); second.state < 10*mib || first.state < second.state || free < first.state {
		t.Errorf("the jobs have %d and %d MiB, and %d MiB are left for compaction", first.state/mib, second.state/mib, free/mib)
	}
	for _, step := range []struct {
		folds, overwritten int64
		stalled            bool
	}{{0, 50 * mib, false}, {1, mib, false}, {1, 10 * mib, true}, {0, 0, false}} {
		large.job.Folds.Store(step.folds)
		first.written += step.overwritten
		large.Update()
		if large.Stalled() != step.stalled {
			t.Errorf("want %+v", step)
		}
	}
}

func TestAClosedTaskGivesBackWhatItHasNotCommitted(t *testing.T) {
	const mib = 1 << 20
	for name, limit := range map[string]func(*Job){
		"storage quota": func(j *Job) {
			j.Tenant.SetStorage(&wire.Share{Quota: functions.Quota{Storage: 100 * mib}, Room: 100 * mib})
		},
		"state quota": func(j *Job) { j.Tenant.settledLimit.Store(100 * mib) },
		"disk": func(j *Job) {
			j.LocalCheckpoints = true
			j.Disk.free.Store(1000 * mib)
		},
	} {
		t.Run(name, func(t *testing.T) {
			job := &Job{Tenant: &Tenant{}, Disk: NewDisk()}
			limit(job)
			other := NewGauge(&Job{Tenant: job.Tenant, Disk: job.Disk, LocalCheckpoints: job.LocalCheckpoints}, &sizes{})
			other.Open()
			room := func() int64 {
				other.Update()
				return other.room
			}
			data := &sizes{state: 5 * mib}
			g := NewGauge(job, data)
			g.Open()
			before := room()
			data.state += 10 * mib
			g.Measure()
			if room() >= before {
				t.Fatalf("growth leaves another job's room at %d", room())
			}
			g.Close()
			if room() != before {
				t.Errorf("another job has room for %d bytes; want %d", room(), before)
			}
		})
	}
}
