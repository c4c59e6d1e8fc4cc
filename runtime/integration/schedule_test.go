package integration_test

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// scheduled is a cluster whose jobs may have schedules.
func scheduled(t *testing.T, module runtimetest.Module) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = module
	c.Configure = withSchedules
	c.Start()
	c.Ready()
	return c
}

func withSchedules(config *taskmanager.Config) {
	records := config.Ingress
	config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
		if r.Schedule == nil {
			return records(r)
		}
		return cronio.OpenIngress(cronio.Config{Job: r.Job, Schedule: *r.Schedule, Positions: r.Positions, Log: r.Log})
	}
}

func schedule(id, times, function string) functions.Schedule {
	target, err := functions.ParseTypeName(function)
	if err != nil {
		panic(err)
	}
	return functions.Schedule{
		ID: id, Schedule: times, TimeZone: "UTC", Target: target, Key: id,
		Missed: functions.MissedOnce, MaxMissed: 1, Overlap: functions.OverlapQueue,
	}
}

// reports puts the time of each run out, and how many there were.
var reports = runtimetest.Module{{Type: "t/report", States: []string{"n:int64"}, Run: func(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	c.Put("out", c.Key, c.Value)
	return nil
}}}

// runsOf are the times in seconds for which a schedule's runs were planned, as their records tell.
func runsOf(t *testing.T, c *runtimetest.Cluster, id string) (seconds []int64) {
	t.Helper()
	for _, r := range c.Broker.Records("out") {
		var run cronio.Run
		if err := json.Unmarshal(r.Value, &run); err != nil {
			t.Fatal(err)
		}
		if run.Schedule == id {
			seconds = append(seconds, run.Time.Unix())
		}
	}
	return seconds
}

func TestEachRunTakesEffectOnceThroughCrashesAndRescales(t *testing.T) {
	onEveryBackend(t, reports, func(t *testing.T, backed *backed) {
		c, random := backed.Cluster, rand.New(rand.NewPCG(1, 2))
		job := c.Job("job", "v1", 1)
		job.Restart.Delay = 100 * time.Millisecond
		ids := []string{"a", "b", "c", "d", "e"} // of several tasks
		for _, id := range ids {
			job.Schedules = append(job.Schedules, schedule(id, "@every 1s", "t/report"))
		}
		began := time.Now().Unix()
		c.Deploy(job)
		for range 30 {
			time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
			switch random.IntN(3) {
			case 0:
				if _, err := c.Jobs.Scale(t.Context(), "job", 1+random.IntN(6), jobmanager.DeployOptions{}); err != nil {
					t.Fatal(err)
				}
			case 1: // epochs fail for a while, and then everything is lost that was not committed
				c.Fault(func(string, string) error { return errors.New("no space left on device") })
				time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
				fallthrough
			default:
				c.Crash()
				c.Fault(nil)
				time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
				c.Start()
				c.Ready()
			}
		}
		inStateSoon(t, c, jobmanager.Running)
		time.Sleep(2500 * time.Millisecond)
		var want []int64
		for second := began + 1; second <= time.Now().Unix(); second++ {
			want = append(want, second)
		}
		for _, id := range ids {
			if got := runsOf(t, c, id); !slices.Equal(got, want) {
				t.Errorf("runs of %s: %v\nwant %v", id, got, want)
			}
			view, err := c.Jobs.State(t.Context(), "job", job.Schedules[0].Target, id, jobmanager.StateRead{})
			if err != nil || view.States[0].Value != int64(len(want)) {
				t.Errorf("%s has counted %+v of %d runs, error %v", id, view.States, len(want), err)
			}
		}
		c.Stop()
	})
}

func TestAJobWithNothingButAScheduleRestsBetweenItsRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := scheduled(t, counter)
		job := c.Job("job", "v1", 2)
		job.Egresses = nil
		nightly := schedule("nightly", "*/20 * * * *", "t/report")
		job.Schedules = []functions.Schedule{nightly}
		job.Modules[0].Description = reports.Description()
		c.Modules["v1"] = runtimetest.Module{{Type: "t/report", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
			c.SetInt(0, c.Int(0)+1)
			return nil
		}}}
		c.Deploy(job)
		time.Sleep(time.Minute)
		look := func() jobmanager.JobView {
			view, err := c.Jobs.Job(t.Context(), "job")
			if err != nil || view.State != jobmanager.Running {
				t.Fatalf("%+v %v", view, err)
			}
			return view
		}
		before := look()
		want := jobmanager.ScheduleView{ID: "nightly", Function: "t/report", Key: "nightly", Next: time.Date(2000, 1, 1, 0, 20, 0, 0, time.UTC)}
		if len(before.Schedules) != 1 || before.Schedules[0] != want {
			t.Errorf("schedules %+v, want %+v", before.Schedules, want)
		}
		time.Sleep(time.Hour)
		after := look()
		if runs, epochs := after.Invocations, after.Checkpoint-before.Checkpoint; runs != 3 || epochs != 3 {
			t.Errorf("%d runs and %d epochs in an hour", runs, epochs)
		}
		c.Stop()
	})
}

func TestARunIsLeftOutWhileTheOneBeforeIsTriedAgain(t *testing.T) {
	for _, c := range []struct {
		overlap functions.OverlapPolicy
		want    []int64 // seconds after the first run
	}{{functions.OverlapSkip, []int64{0, 4, 5, 6}}, {functions.OverlapQueue, []int64{0, 1, 2, 3, 4, 5, 6}}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			cluster := scheduled(t, runtimetest.Module{{Type: "t/report", Run: func(c *runtimetest.Call) error {
				if c.Now < began.Add(4500*time.Millisecond).UnixMilli() {
					return errors.New("the ledger is closed")
				}
				c.Put("out", c.Key, c.Value)
				return nil
			}}})
			job := cluster.Job("job", "v1", 1)
			job.Modules[0].Retry = functions.Retry{Attempts: 100, Backoff: 100 * time.Millisecond, MaxBackoff: 100 * time.Millisecond}
			s := schedule("often", "@every 1s", "t/report")
			s.Overlap = c.overlap
			job.Schedules = []functions.Schedule{s}
			cluster.Deploy(job)
			time.Sleep(time.Until(began.Add(7500 * time.Millisecond)))
			got := runsOf(t, cluster, "often")
			for i := range got {
				got[i] -= began.Unix() + 1
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: runs %v, want %v", c.overlap, got, c.want)
			}
			cluster.Stop()
		})
	}
}
