package gitops

import (
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const startEmpty = "/v1/backups:start-empty?job="

// lose replaces Weir and Kubernetes, keeps the backups, and grants shop again.
func (w *world) lose() {
	w.crash()
	w.kube = &fakeKube{objects: map[string]object{}, changed: make(chan struct{})}
	w.install()
	w.grant("shop", `{"kubernetesNamespaces": ["team"]}`)
	w.sent()
}

// backUpAndLose loses a cluster whose job a is in the backup nightly.
func (w *world) backUpAndLose() {
	w.apply("a", specOf("a 1"))
	w.operate(http.MethodPost, "/v1/backups?name=nightly", nil)
	w.lose()
}

func (w *world) restoreAndConfirm() {
	w.operate(http.MethodPost, "/v1/backups/nightly:restore", backup.Selection{})
	w.operate(http.MethodPost, "/v1/jobs/a:confirm-restore", backup.Confirmation{OriginalGone: true})
}

func (w *world) wantMessage(name string, want reason, parts ...string) {
	w.Helper()
	s := w.want(name, want)
	for _, part := range parts {
		if !strings.Contains(s.ready().Message, part) {
			w.Fatalf("the message %q lacks %q", s.ready().Message, part)
		}
	}
}

// wantUnstarted checks that the restored job a has not run, and whether it has the warning.
func (w *world) wantUnstarted(warned bool) {
	w.Helper()
	v := w.wantJob(jobmanager.Suspended, 1)
	if got := v.Attention != nil && (*v.Attention)[0].Code == "restore-awaits-owner"; got != warned || v.Restored != nil {
		w.Fatalf("the job has the warnings %+v and has loaded %+v; want the warning: %t", v.Attention, v.Restored, warned)
	}
}

func TestALostJobWaitsForItsRestore(t *testing.T) {
	test(t, func(w *world) {
		w.backUpAndLose()
		w.apply("a", specOf("a 1"))
		w.apply("b", specOf("b 1"))
		w.wantMessage("a", jobMissing, "weir backups restore nightly", "weir backups start-empty a@shop")
		w.want("b", running)
		w.operate(http.MethodPost, "/v1/backups?name=later", nil)
		w.failOver()
		w.wantMessage("a", jobMissing, "restore nightly")
		w.wantSent("PUT /v1/jobs/b@shop")
		var log []access.AuditEntry
		w.must(w.admin.get(w.Context(), "/v1/audit", &log))
		if slices.ContainsFunc(log, func(e access.AuditEntry) bool { return e.Principal == "weirjob:team/a" }) {
			t.Errorf("waiting has filled the audit log: %d entries", len(log))
		}
		w.restoreAndConfirm()
		w.want("a", running)
		if v := w.wantJob(jobmanager.Running, 1); v.Attention != nil || v.Owner.Restored != "" {
			t.Errorf("the job still waits: %+v, %+v", v.Attention, v.Owner)
		}

		w.remove("a")
		w.operate(http.MethodDelete, "/v1/jobs/a", nil)
		w.apply("a", specOf("a 1"))
		w.want("a", running) // this installation has had it
	})
}

func TestStartingEmptyHoldsForOneJobOfOneInstallation(t *testing.T) {
	test(t, func(w *world) {
		w.apply("b", specOf("b 1"))
		w.backUpAndLose()
		w.operate(http.MethodPost, startEmpty+"a@shop", nil)
		w.failOver()
		w.apply("a", specOf("a 1"))
		w.apply("b", specOf("b 1"))
		w.want("a", running)
		w.want("b", jobMissing)
		for _, job := range []string{"a@shop", "b", "b@other", "c@shop"} {
			err := w.admin.call(w.Context(), http.MethodPost, startEmpty+job, nil, nil, nil)
			if p, ok := errors.AsType[*router.Problem](err); !ok || p.Type != "job-not-lost" {
				t.Errorf("starting %s empty: %v", job, err)
			}
		}
		deployer := client{w.admin.api, access.Principal{Name: "dev", Grants: []access.Grant{{Role: access.Deployer, Namespace: "shop"}}}}
		if deployer.call(w.Context(), http.MethodPost, startEmpty+"b@shop", nil, nil, nil) == nil || deployer.get(w.Context(), "/v1/backups:missing?job=b@shop", nil) == nil {
			t.Error("a deployer can use the backups")
		}

		w.operate(http.MethodPost, "/v1/jobs/a:stop", nil)
		w.operate(http.MethodDelete, "/v1/jobs/a", nil)
		w.wantMessage("a", jobMissing, "no longer exists")

		w.lose()
		w.apply("a", specOf("a 1"))
		w.want("a", jobMissing)
	})
}

func TestARehearsalLeavesAJobLost(t *testing.T) {
	test(t, func(w *world) {
		w.backUpAndLose()
		w.apply("a", specOf("a 1"))
		w.operate(http.MethodPost, "/v1/backups/nightly:restore", backup.Selection{})
		w.remove("a")
		w.want("a", "")
		w.operate(http.MethodDelete, "/v1/jobs/a", nil)
		w.apply("a", specOf("a 1"))
		w.wantMessage("a", jobMissing, "restore nightly")
	})
}

func TestNewJobsNeedOneListingOfTheBackups(t *testing.T) {
	test(t, func(w *world) {
		w.backUpAndLose()
		w.backupsDown.Store(true)
		w.apply("a", specOf("a 1"))
		w.apply("b", specOf("b 1", `"running": false`))
		w.wantMessage("a", retrying, "no route to the backups")
		w.want("b", retrying)
		w.backupsDown.Store(false)
		w.settle()
		w.backupsDown.Store(true)
		w.failOver()
		w.apply("b", specOf("b 1"))
		w.want("a", jobMissing)
		w.want("b", running)

		w.backupsDown.Store(false)
		w.must(w.backups.Delete(w.Context(), "backups/nightly/index")) // as if its volume were not mounted
		w.settle()
		w.want("a", jobMissing)
		w.operate(http.MethodDelete, "/v1/backups/nightly", nil)
		w.want("a", running)
	})
}

func TestAnUnreadableBackupMayHaveAnyJob(t *testing.T) {
	test(t, func(w *world) {
		w.backUpAndLose()
		w.must(w.backups.Delete(w.Context(), "backups/nightly/index"))
		w.must(w.backups.Create(w.Context(), "backups/nightly/index", func(io.Writer) error { return nil }))
		w.apply("a", specOf("a 1"))
		w.wantMessage("a", jobMissing, "nightly, which cannot be read")
		w.operate(http.MethodPost, startEmpty+"a@shop", nil)
		w.want("a", running)
	})
}

func TestGitDecidesWhetherARestoredJobRuns(t *testing.T) {
	for name, c := range map[string]struct {
		spec   string
		reason reason
		warned bool
	}{
		"retired": {"", "", true},
		"stopped": {specOf("a 1", `"running": false`), stopped, false},
		"refused": {specOf("a retyped"), refused, true},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func(w *world) {
				w.backUpAndLose()
				if c.spec != "" {
					w.apply("a", c.spec)
				}
				w.restoreAndConfirm()
				w.want("a", c.reason)
				w.wantUnstarted(c.warned)
				w.failOver()
				w.wantUnstarted(c.warned)
				w.sent()
				w.apply("a", specOf("a 2"))
				w.want("a", running)
				w.wantJob(jobmanager.Running, 2)
				w.wantSent("PUT /v1/jobs/a@shop")
			})
		})
	}
}

func TestARestoreKeepsWhatAnOperatorDid(t *testing.T) {
	for name, c := range map[string]struct {
		method, path string
		body         any
		reason       reason
		state        jobmanager.JobState
		version      int
	}{
		"paused":      {http.MethodPost, ":pause", nil, paused, jobmanager.Suspended, 2},
		"rolled back": {http.MethodPost, ":rollback", nil, differs, jobmanager.Suspended, 1},
		"other owner": {http.MethodPut, "/owner", map[string]string{"name": "terraform"}, notOwned, jobmanager.Running, 2},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func(w *world) {
				w.apply("a", specOf("a 1"))
				w.apply("a", specOf("a 2"))
				w.operate(c.method, "/v1/jobs/a"+c.path, c.body)
				w.operate(http.MethodPost, "/v1/backups?name=nightly", nil)
				w.lose()
				w.apply("a", specOf("a 2"))
				w.restoreAndConfirm()
				w.want("a", c.reason)
				w.wantJob(c.state, c.version)
			})
		})
	}
}

func TestANamespaceWithoutAPolicyGetsThatOfTheBackup(t *testing.T) {
	test(t, func(w *world) {
		w.operate(http.MethodPut, "/v1/policies/shop", access.Policy{access.Host: {"bank:443"}})
		w.backUpAndLose()
		w.restoreAndConfirm()
		var view deploy.PolicyView
		w.must(w.admin.get(w.Context(), "/v1/policies/shop", &view))
		if !slices.Equal(view.Policy[access.Host], []string{"bank:443"}) {
			t.Errorf("the policy is %v", view.Policy)
		}
	})
}

func TestAJobIsAdoptedBeforeItsRestoreIsConfirmed(t *testing.T) {
	test(t, func(w *world) {
		w.apply("a", specOf("a 1"))
		w.operate(http.MethodPut, "/v1/jobs/a/owner", map[string]string{"name": ""})
		w.operate(http.MethodPost, "/v1/backups?name=nightly", nil)
		w.lose()
		w.apply("a", specOf("a 1", `"adopt": true`, `"running": false`))
		w.restoreAndConfirm()
		w.want("a", stopped)
		w.wantUnstarted(false)
	})
}

func TestARestoreLeavesOutAJobThatStartedEmpty(t *testing.T) {
	test(t, func(w *world) {
		w.apply("b", specOf("b 1"))
		w.backUpAndLose()
		w.operate(http.MethodPost, startEmpty+"b@shop", nil)
		w.apply("a", specOf("a 1"))
		w.apply("b", specOf("b 1"))
		w.restoreAndConfirm()
		w.want("a", running)
		w.want("b", running)
	})
}

func TestEachJobIsSentToItsNewestBackup(t *testing.T) {
	test(t, func(w *world) {
		w.apply("b", specOf("b 1"))
		w.backUpAndLose()
		w.apply("a", specOf("a 1"))
		w.operate(http.MethodPost, "/v1/backups/nightly:restore", backup.Selection{Job: "a"})
		w.operate(http.MethodPost, "/v1/jobs/a:confirm-restore", backup.Confirmation{OriginalGone: true})
		w.operate(http.MethodPost, "/v1/backups?name=later", nil)
		w.lose()
		w.apply("a", specOf("a 1"))
		w.apply("b", specOf("b 1"))
		w.wantMessage("a", jobMissing, "restore later;")
		w.wantMessage("b", jobMissing, "restore nightly --job b@shop;")
		var plan backup.RestorePlan
		w.must(w.admin.call(w.Context(), http.MethodPost, "/v1/backups/nightly:restore", nil, backup.Selection{DryRun: true}, &plan))
		if len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "restore later --job a@shop") {
			t.Errorf("warnings: %q", plan.Warnings)
		}
	})
}

func TestAnAbsentVolumeIsNotAnEmptyListing(t *testing.T) {
	test(t, func(w *world) {
		volume, configure := w.TempDir()+"/volume", w.cluster.ConfigureJobs
		w.cluster.ConfigureJobs = func(c *jobmanager.Config) { configure(c); c.Backups.Storage = volume + "/backups" }
		w.failOver()
		w.apply("a", specOf("a 1"))
		w.wantMessage("a", retrying, volume)
		w.must(os.Mkdir(volume, 0o700))
		w.settle()
		w.want("a", running)
	})
}
