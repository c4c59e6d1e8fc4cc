package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func (i *installation) deployOwned(job *functions.Job) {
	i.Deploy(job)
	i.must(i.Jobs.SetOwner(i.t.Context(), &jobmanager.Conditions{Job: job.Name, Owner: backup.ResourceOwner + "team/job"}, ""))
}

func TestTheFirstVersionAfterABackupHoldsTheCallsThatItRepeats(t *testing.T) {
	for name, c := range map[string]struct {
		old, next string // compatibility
		services  bool   // of the version in the backup
		renames   bool
		choice    backup.Confirmation
		held      string
	}{
		"same services":   {old: functions.Release070, next: functions.Release070, services: true, held: "reread"},
		"first service":   {old: functions.Release070, next: functions.Release070, held: "reread"},
		"newer rules":     {old: "0.6.0", next: functions.Release070, services: true, held: "reread"},
		"on request":      {old: "0.6.0", next: "0.6.0", choice: backup.Confirmation{HoldCalls: true}, held: "reread"},
		"renamed ingress": {old: functions.Release070, next: functions.Release070, services: true, renames: true, held: "reread"},
		"older rules":     {old: "0.6.0", next: "0.6.0"},
		"accepted":        {old: functions.Release070, next: functions.Release070, services: true, choice: backup.Confirmation{AcceptRepeats: true}},
	} {
		t.Run(name, func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				original := o.install(0)
				job := original.planning(c.old)
				if !c.services {
					job.Services = nil
				}
				original.deployOwned(job)
				o.send("early", "nothing")
				original.backUp("nightly", backup.Complete)
				original.Deploy(original.planning(c.next))
				o.send("reread", "pay")

				next := o.recoverFrom(original, c.choice)
				stateAfter(t, next.Cluster, time.Minute, "job", jobmanager.Suspended)
				job = next.planning(c.next)
				if in := &job.Ingresses[0]; c.renames {
					in.ID, in.KeepOffsetsOf = "renamed", []string{in.ID}
				}
				next.Deploy(job)
				time.Sleep(5 * time.Second)
				o.send("new", "pay")
				next.settles("job", c.held)
				want := 1
				if c.held == "" {
					want = 2
				}
				if got := o.takePayments(); got != want {
					t.Errorf("%d payments; want %d", got, want)
				}
			})
		})
	}
}

func TestTheFirstVersionAfterABackupStartsWhereTheOperatorChose(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.deployOwned(original.job("job", "counter", "t/counter"))
		o.produce(3)
		original.backUp("nightly", backup.Complete)
		o.broker, o.lostTopic = runtimetest.NewBroker(2, "in", "out", "dead"), true
		next := o.recoverFrom(original, backup.Confirmation{StartFrom: "latest"})

		job := next.job("job", "counter", "t/counter")
		in := &job.Ingresses[0]
		in.Topics = append(in.Topics, in.Topics[0])
		in.Topics[1].Topic = "dead"
		_, err := next.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
		refused(t, err, "restore-unconfirmed", "--start-from has chosen latest")

		in.Topics = in.Topics[:1]
		next.Deploy(job)
		versions, _ := next.Jobs.Versions(t.Context(), "job")
		if start := versions[len(versions)-1].Spec.Ingresses[0].Start; len(versions) != 3 || start.Type != "latest" {
			t.Errorf("version %d starts at %+v", len(versions), start)
		}
	})
}

func TestAJobThatAwaitsItsOwnerIsBackedUpAndCheckedBeforeItRuns(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.deployOwned(original.job("job", "counter", "t/counter"))
		o.produce(3)
		first := original.backUp("nightly", backup.Complete)
		next := o.recoverFrom(original, backup.Confirmation{})
		if again := next.backUp("again", backup.Complete); !again.Jobs[0].Time.Equal(first.Jobs[0].Time) {
			t.Errorf("the state of %v counts as that of %v", first.Jobs[0].Time, again.Jobs[0].Time)
		}

		missing, configure := errors.New("the secret is missing"), next.ConfigureJobs
		next.ConfigureJobs = func(c *jobmanager.Config) {
			configure(c)
			c.Check = func(context.Context, *functions.Job) ([]string, error) { return nil, missing }
		}
		next.Crash()
		next.Start()
		next.Ready()
		if _, err := next.Jobs.Resume(t.Context(), "job"); !errors.Is(err, missing) {
			t.Fatalf("resumed with %v", err)
		}
		missing = nil
		next.must(next.Jobs.Resume(t.Context(), "job"))
		time.Sleep(2 * time.Second)
		next.counts("3")
	})
}
