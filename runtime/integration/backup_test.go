package integration_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestARestoredJobTakesOverFromAnOriginalThatContinuedAfterTheBackup(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(0)
		original.Deploy(original.paying("paying"))
		original.Deploy(original.job("job", "counter", "t/counter"))
		o.produce(3)
		original.backUp("nightly", backup.Complete)
		o.produce(4)
		original.Crash()

		for round := range 2 { // the first copy is lost too
			next := o.install(0)
			plan := next.restore("nightly", backup.Selection{})
			if len(plan.Jobs) != 2 || plan.Jobs[0].DerivesKeys || !plan.Jobs[1].DerivesKeys || !slices.Equal(plan.Jobs[0].Egresses, []string{"out"}) {
				t.Fatalf("plan: %+v", plan)
			}
			next.must(next.modules.Get(digestOf("payer")))
			next.confirm("job")
			next.confirm("paying")
			o.produce(1)
			next.counts(fmt.Sprint(8 + round))
			next.Crash()
			if len(o.payments) != 8+round || !slices.Contains(slices.Collect(maps.Values(o.payments)), 2+round) {
				t.Fatalf("requests by key: %v; want a key for each of %d records, and repeated requests", o.payments, 8+round)
			}
		}
	})
}

func TestARehearsedRestoreTouchesNothingOutside(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original, rehearsal := t.Context(), o.install(0), o.install(0)
		job := original.job("job", "counter", "t/counter")
		original.Deploy(job)
		o.produce(2)
		original.backUp("nightly", backup.Complete)
		o.produce(1)
		rehearsal.restore("nightly", backup.Selection{})
		rehearsal.Crash()
		rehearsal.Start()
		rehearsal.Ready()

		_, err := rehearsal.Jobs.Resume(ctx, "job")
		refused(t, err, "restore-unconfirmed", "--original-gone")
		_, err = rehearsal.Jobs.Restart(ctx, "job")
		refused(t, err, "restore-unconfirmed")
		_, err = rehearsal.Jobs.Deploy(ctx, job, jobmanager.DeployOptions{DryRun: true}) // a rebuild asks this before it deletes the job
		refused(t, err, "restore-unconfirmed")
		_, err = rehearsal.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{})
		refused(t, err, "restore-unconfirmed", "--original-gone")
		stateAfter(t, rehearsal.Cluster, time.Minute, "job", jobmanager.Suspended)
		state, err := rehearsal.Jobs.State(ctx, "job", job.Ingresses[0].Topics[0].Targets[0], "ann", jobmanager.StateRead{})
		if err != nil || len(state.States) != 1 {
			t.Fatalf("state: %+v, %v", state, err)
		}
		rehearsal.must(rehearsal.Jobs.Stop(ctx, "job"))
		rehearsal.must(nil, rehearsal.Jobs.Delete(ctx, "job"))
		time.Sleep(25 * time.Hour)

		view := stateAfter(t, original.Cluster, 0, "job", jobmanager.Running)
		if n := o.broker.Count("out"); n != 3 || view.Restarts > 0 || len(o.forgotten) > 0 {
			t.Errorf("%d records, %d restarts of the original, and deleted Redis keys of %v", n, view.Restarts, o.forgotten)
		}
	})
}

func TestABackupBringsBackAJobThatWasDeletedByMistake(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, i := t.Context(), o.install(0)
		i.Deploy(sleepy(i.job("job", "counter", "t/counter")))
		i.Deploy(i.job("paused", "payer"))
		i.must(i.Jobs.Pause(ctx, "paused"))
		o.produce(2)
		asleep := stateAfter(t, i.Cluster, time.Minute, "job", jobmanager.Sleeping)
		i.backUp("nightly", backup.Complete)
		if after := stateAfter(t, i.Cluster, 0, "job", jobmanager.Sleeping); after.Attempt != asleep.Attempt {
			t.Error("the backup woke the job")
		}
		i.must(i.Jobs.Stop(ctx, "job"))
		i.must(nil, errors.Join(i.Jobs.Delete(ctx, "job"), i.Jobs.Delete(ctx, "paused")))

		if plan := i.restore("nightly", backup.Selection{Job: "job"}); len(plan.Jobs) != 1 {
			t.Fatalf("plan: %+v", plan)
		}
		if plan := i.restore("nightly", backup.Selection{}); len(plan.Jobs) != 1 || !slices.Equal(plan.Exist, []string{"job"}) {
			t.Fatalf("second plan: %+v", plan)
		}
		time.Sleep(26 * time.Hour) // the deleted job's last cleanup
		i.confirm("paused")
		stateAfter(t, i.Cluster, 0, "paused", jobmanager.Suspended)
		i.confirm("job")
		i.counts("2")
	})
}

func TestABackupListsAJobInAReplayAndSavesTheOthers(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, i := t.Context(), o.install(0)
		i.Deploy(i.paying("job"))
		i.Deploy(i.job("other", "counter"))
		i.backUp("old", backup.Complete)
		point := undoer{i.Cluster, t}.keep()
		for range 2 {
			i.Call("t/payer", "ann", "1")
			time.Sleep(time.Second)
		}
		i.backUp("whole", backup.Complete)
		o.slow.Store(true)
		i.must(i.Jobs.Restore(ctx, "job", jobmanager.RestoreRequest{At: point, Options: replayplan.Options{Input: replayplan.Input{RepeatedOutput: "skip", AcceptRepeats: true}}}))
		for _, name := range []string{"partial-1", "partial-2"} {
			time.Sleep(time.Second)
			if b := i.backUp(name, backup.Partial); len(b.Jobs) != 1 || len(b.Failed) != 1 || !strings.Contains(b.Failed[0].Error, "replay") {
				t.Fatalf("%+v", b)
			}
		}
		i.must(i.Jobs.Backups().Expire(ctx, "", 1))
		if got := i.backups(); !slices.Equal(got, []string{"whole", "partial-2"}) {
			t.Errorf("kept %v; want the newest, and the last with the job", got)
		}
		_, err := o.install(0).Jobs.Backups().Restore(ctx, "", "partial-2", backup.Selection{Job: "job"})
		refused(t, err, "backup-not-restorable", "earlier backup")
	})
}

func TestAnInterruptedOrDamagedBackupDoesNotCount(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, i := t.Context(), o.install(0)
		i.Deploy(i.job("job", "counter", "t/counter"))
		o.produce(1)
		i.backUp("good", backup.Complete)
		broken := false
		memory := o.backups.(*checkpoint.MemoryStorage)
		memory.Fail = func(_, name string) error {
			if broken = broken || strings.HasSuffix(name, "cut/index"); broken {
				return errors.New("unavailable")
			}
			return nil
		}
		_, err := i.Jobs.Backups().Create(ctx, "", "cut")
		refused(t, err, "backup-failed")
		memory.Fail = nil
		_, err = i.Jobs.Backups().Restore(ctx, "", "cut", backup.Selection{})
		refused(t, err, "backup-damaged", "interrupted")
		i.must(i.Jobs.Backups().Expire(ctx, "", 1))
		if got := i.backups(); !slices.Equal(got, []string{"good"}) {
			t.Fatalf("kept %v", got)
		}

		files, _ := o.backups.List(ctx, "backups/good/")
		for n, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "/begun") }) {
			name := fmt.Sprint("lacks-", n)
			i.backUp(name, backup.Complete)
			prefix, _, _ := strings.Cut(strings.TrimPrefix(file, "backups/good/"), "-")
			same, _ := o.backups.List(ctx, "backups/"+name+"/"+prefix)
			i.must(nil, o.backups.Delete(ctx, same[0]))
			_, err := i.Jobs.Backups().Verify(ctx, "", name)
			refused(t, err, "backup-damaged")
			empty := o.install(0)
			_, err = empty.Jobs.Backups().Restore(ctx, "", name, backup.Selection{})
			if jobs, _ := empty.Jobs.Jobs(ctx); err == nil || len(jobs) > 0 {
				t.Errorf("without %s: restored %d jobs, %v", same[0], len(jobs), err)
			}
		}
		i.must(i.Jobs.Backups().Verify(ctx, "", "good"))
	})
}

func TestAScheduleExpiresOnlyItsOwnBackups(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original := o.install(time.Hour)
		original.Deploy(original.job("job", "counter"))
		time.Sleep(time.Second)
		original.backUp("manual", backup.Complete)
		time.Sleep(150 * time.Minute)
		original.Crash()
		original.Start() // the schedule continues
		time.Sleep(time.Minute)
		kept := original.backups()
		if !slices.Equal(kept, []string{"manual", "20000101T010005Z", "20000101T020005Z"}) {
			t.Fatalf("kept %v", kept)
		}
		original.Crash()
		next := o.install(time.Hour)
		time.Sleep(2 * time.Hour)
		next.restore("manual", backup.Selection{})
		time.Sleep(2 * time.Hour)
		if got := next.backups(); !slices.Equal(got, kept) {
			t.Errorf("an installation without jobs of its own has %v", got)
		}
		next.confirm("job")
		time.Sleep(10 * time.Hour)
		if got := next.backups(); len(got) != 5 || !slices.Equal(got[:3], kept) {
			t.Errorf("kept %v; want %v and two more", got, kept)
		}
	})
}

func TestTheOperatorChoosesWhereToReadALostTopic(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original := t.Context(), o.install(0)
		original.Deploy(original.job("job", "counter", "t/counter"))
		o.produce(3)
		original.backUp("nightly", backup.Complete)
		original.Crash()
		o.broker, o.lostTopic = runtimetest.NewBroker(2, "in", "out", "dead"), true
		o.produce(1)

		next := o.install(0)
		if plan := next.restore("nightly", backup.Selection{}); len(plan.Jobs[0].LostInput) != 1 {
			t.Fatalf("plan: %+v", plan)
		}
		_, err := next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true})
		refused(t, err, "restore-unconfirmed", "--start-from")
		next.must(next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true, StartFrom: "earliest"}))
		time.Sleep(2 * time.Second)
		next.counts("4")
	})
}

func TestARestoreAddsTokensPoliciesAndQuotasButUndoesNoRevocation(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original := t.Context(), o.install(0)
		admin := access.Principal{Grants: []access.Grant{{Role: access.Admin, Namespace: access.AllNamespaces}}}
		store, err := access.OpenStore(ctx, original.Storage)
		original.must(store, err)
		for _, namespace := range []string{"blue", "red"} {
			original.must(store.CreateToken(ctx, admin, access.Token{Name: "ci", Grant: access.Grant{Role: access.Deployer, Namespace: namespace}}))
			original.must(nil, store.SetPolicy(ctx, namespace, access.Policy{access.Host: {"pay.test:443"}}))
			original.must(nil, store.Audit().Begin(ctx, &access.AuditEntry{Namespace: namespace}))
			original.must(original.Jobs.SetQuota(ctx, namespace, functions.Quota{Slots: 3}))
		}
		original.backUp("nightly", backup.Complete)
		added := func(p backup.RestorePlan) [4]int { return [4]int{p.Tokens, p.Policies, p.Quotas, p.AuditEntries} }

		original.must(nil, store.RevokeToken(ctx, admin, "red", "ci"))
		if got := added(original.restore("nightly", backup.Selection{})); got != [4]int{} {
			t.Errorf("the original got %v", got)
		}
		next := o.install(0)
		for _, s := range []backup.Selection{{Namespace: "blue", DryRun: true}, {Namespace: "blue"}, {}} {
			if got := added(next.restore("nightly", s)); got != [4]int{1, 1, 1, 1} {
				t.Errorf("%+v added %v", s, got)
			}
		}
		store, err = access.OpenStore(ctx, next.Storage)
		next.must(store, err)
		entries, _ := store.Audit().List(ctx, admin, "", 10)
		if quota, _ := next.Jobs.Quota(ctx, "red"); len(store.Tokens(admin)) != 2 || len(entries) != 2 || quota.Limits.Slots != 3 {
			t.Errorf("tokens %v, audit log %v, quota %+v", store.Tokens(admin), entries, quota)
		}
	})
}

// Never regenerate testdata/backup-v1. It has the job "job" with a count of 3, and the job "paying".
func TestTheGoldenBackupRestores(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		o.produce(4)
		i := o.install(0)
		o.backups = checkpoint.DirectoryAsItIs("testdata/backup-v1")
		i.must(i.Jobs.Backups().Verify(t.Context(), "", "golden"))
		if p := i.restore("golden", backup.Selection{}); len(p.Jobs) != 2 || !p.Jobs[1].DerivesKeys || p.Tokens*p.Policies*p.Quotas*p.AuditEntries != 1 {
			t.Fatalf("plan: %+v", p)
		}
		i.confirm("job")
		i.counts("4")
		synctest.Wait()
		if n := o.broker.Count("out"); n != 2 {
			t.Errorf("%d records; want those of the fourth input and of the call", n)
		}
	})
}

func TestTheOperatorAcceptsTheNewSnapshotOfARestoredJob(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original, next := t.Context(), o.install(0), o.install(0)
		original.Deploy(original.job("job", "counter", "t/counter"))
		original.backUp("nightly", backup.Complete)
		original.Crash()
		o.noRewind = true
		next.restore("nightly", backup.Selection{})
		_, err := next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true})
		refused(t, err, "restore-unconfirmed", "--new-snapshot", "deleted")
		next.must(next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true, NewSnapshot: true}))
		stateAfter(t, next.Cluster, time.Second, "job", jobmanager.Running)
		if versions, _ := next.Jobs.Versions(ctx, "job"); len(versions) != 2 || versions[1].Spec.Ingresses[0].Group != "new snapshot" {
			t.Errorf("versions: %+v", versions)
		}
	})
}

func TestAJobThatIsRestoredAloneKeepsTheDefaultPolicyOfItsBackup(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original := t.Context(), o.install(0)
		store, err := access.OpenStore(ctx, original.Storage)
		original.must(store, err)
		original.must(nil, store.SetPolicy(ctx, access.AllNamespaces, access.Policy{access.Host: {"pay.test:443"}, access.Broker: {"a:1"}}))
		original.must(nil, store.SetPolicy(ctx, "default", access.Policy{access.Broker: {"b:1"}}))
		original.Deploy(original.job("job", "counter"))
		original.backUp("nightly", backup.Complete)
		for _, s := range []backup.Selection{{Job: "job"}, {Namespace: "default"}, {}} {
			next := o.install(0)
			next.restore("nightly", s)
			store, err = access.OpenStore(ctx, next.Storage)
			next.must(store, err)
			if p := (&access.Admission{Store: store}).Effective("default"); fmt.Sprint(p[access.Host], p[access.Broker]) != "[pay.test:443] [b:1]" {
				t.Errorf("%+v: policy %v", s, p)
			}
		}
	})
}

func TestADamagedJobInABackupDoesNotKeepTheOthersFromBeingRestored(t *testing.T) {
	for _, file := range []string{"jobs/a/record", "savepoints/a/tasks", "savepoints/a/state"} {
		backupTest(t, func(t *testing.T, o *outside) {
			ctx, original, next := t.Context(), o.install(0), o.install(0)
			original.Deploy(original.job("a", "payer"))
			original.Deploy(original.job("b", "counter"))
			original.backUp("nightly", backup.Complete)
			names, _ := o.backups.List(ctx, "backups/nightly/"+file)
			original.must(nil, o.backups.Delete(ctx, names[0]))
			_, err := next.Jobs.Backups().Restore(ctx, "", "nightly", backup.Selection{})
			refused(t, err, "backup-damaged", "job a", "restored and paused: 1")
			stateAfter(t, next.Cluster, 0, "b", jobmanager.Suspended)
		})
	}
}

func TestTheOperatorAcceptsCallsThatRepeatWithNewKeys(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original, next := t.Context(), o.install(0), o.install(0)
		job := original.paying("job")
		job.RestorePoints.KeepInput = false
		original.Deploy(job)
		if b := original.backUp("nightly", backup.Complete); !b.Jobs[0].RandomKeys {
			t.Errorf("no warning in %+v", b)
		}
		original.Crash()
		next.restore("nightly", backup.Selection{})
		_, err := next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true})
		refused(t, err, "restore-unconfirmed", "--accept-repeats", "pay twice")
		next.must(next.Jobs.Backups().Confirm(ctx, "job", backup.Confirmation{OriginalGone: true, AcceptRepeats: true}))
		stateAfter(t, next.Cluster, time.Second, "job", jobmanager.Running)
	})
}
