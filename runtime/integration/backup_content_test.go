package integration_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// A deployment delays the capture of the caller, which completes a call meanwhile. If the callee were
// captured first, the backup would have the result of a call that the callee has never received.
func TestABackupHasEveryCallWhoseResultItsCallerHas(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		var original *installation
		loading, loaded := context.WithCancel(t.Context())
		defer loaded()
		o.configure = func(c *taskmanager.Config) {
			load := c.Modules
			c.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
				if m.Digest == digestOf("payer 2") {
					<-loading.Done()
				}
				return load(ctx, m)
			}
			c.CallService = func(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
				call := &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1"), Idempotency: r.IdempotencyKey}
				answer, err := original.Tasks.Dispatch(ctx, call)
				return router.ServiceResponse{Status: answer.Status}, err
			}
		}
		original = o.install(0)
		original.Modules[digestOf("payer 2")] = payer
		shop := func(module string) *functions.Job {
			job := original.job("shop", module)
			job.Services = []functions.Service{{ID: "pay", Job: "billing", Timeout: time.Second, Concurrency: 1, Retry: functions.Retry{Attempts: 1}}}
			return job
		}
		original.Deploy(original.job("billing", "counter"))
		original.Deploy(shop("payer"))

		done := make(chan error, 2)
		go func() {
			_, err := original.Jobs.Deploy(t.Context(), shop("payer 2"), jobmanager.DeployOptions{})
			done <- err
		}()
		time.Sleep(time.Second)
		go func() {
			_, err := original.Jobs.Backups().Create(t.Context(), "", "nightly")
			done <- err
		}()
		time.Sleep(time.Second)
		original.Call("t/payer", "ann", "")
		time.Sleep(2 * time.Second)
		original.counts("1")
		loaded()
		original.must(nil, <-done)
		original.must(nil, <-done)
		original.Crash()

		next := o.install(0)
		if plan := next.restore("nightly", backup.Selection{}); len(plan.Jobs) != 2 {
			t.Fatalf("plan: %+v", plan)
		}
		next.confirm("billing")
		next.counts("1")
	})
}

func TestABackupWithAnAlteredStateFileIsNotRestored(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		ctx, original, next := t.Context(), o.install(0), o.install(0)
		original.Deploy(original.job("job", "counter", "t/counter"))
		o.produce(1)
		original.backUp("nightly", backup.Complete)
		names, err := o.backups.List(ctx, "backups/nightly/savepoints/job/state")
		original.must(names, err)
		file, err := o.backups.Open(ctx, names[0])
		original.must(file, err)
		body, err := io.ReadAll(io.NewSectionReader(file, 0, file.Size()))
		original.must(body, err)
		body[len(body)/2] ^= 1
		original.must(nil, o.backups.Delete(ctx, names[0]))
		original.must(nil, o.backups.Create(ctx, names[0], func(w io.Writer) error {
			_, err := w.Write(body)
			return err
		}))

		_, err = next.Jobs.Backups().Verify(ctx, "", "nightly")
		refused(t, err, "backup-damaged")
		_, err = next.Jobs.Backups().Restore(ctx, "", "nightly", backup.Selection{})
		refused(t, err, "backup-damaged", names[0][len("backups/nightly/"):])
		if jobs, err := next.Jobs.Jobs(ctx); err != nil || len(jobs) > 0 {
			t.Errorf("restored %d jobs, %v", len(jobs), err)
		}
	})
}

func TestABackupHasTheCodeOfARunWhoseVersionIsForgotten(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		original, next := o.install(0), o.install(0)
		deploy := func(module string) {
			original.Modules[digestOf(module)], next.Modules[digestOf(module)] = codeModule(module), codeModule(module)
			job := original.job("job", module)
			job.Compatibility, job.Workflows.Retention, job.Modules[0].Time = functions.Release060, time.Hour, time.Second
			job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition(3).Feature()}
			original.Deploy(job)
		}
		deploy("a.3")
		flows{original.Cluster, t}.post("k", "", "202")
		for i := range 21 { // more versions than a job's record holds
			deploy(fmt.Sprint("b.3.", i))
		}
		original.backUp("nightly", backup.Complete)
		original.Crash()

		next.restore("nightly", backup.Selection{})
		next.must(next.modules.Get(digestOf("a.3")))
		next.confirm("job")
		flows{next.Cluster, t}.post("k/signal.go", "", "202")
		flows{next.Cluster, t}.post("k/result", "", "200 a.3")
	})
}
