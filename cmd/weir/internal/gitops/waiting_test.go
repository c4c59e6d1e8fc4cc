package gitops

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// lack makes deployments fail with a code, until the result is called.
func (w *world) lack(code string) (arrive func()) {
	var arrived atomic.Bool
	configure := w.cluster.ConfigureJobs
	w.cluster.ConfigureJobs = func(c *jobmanager.Config) {
		configure(c)
		c.Check = func(context.Context, *functions.Job) ([]string, error) {
			if arrived.Load() {
				return nil, nil
			}
			return nil, &router.Problem{Status: http.StatusUnprocessableEntity, Type: code}
		}
	}
	w.failOver()
	return func() { arrived.Store(true) }
}

// applyAndWait is apply with another delay.
func (w *world) applyAndWait(namespace, name, spec string, d time.Duration) {
	w.kube.edit(kubeapi.WeirJobs, namespace, name, func(o *object) { o.Spec = []byte(spec) })
	time.Sleep(d)
	synctest.Wait()
}

func (w *world) wantWarnings(want ...string) {
	w.Helper()
	w.kube.locked(func() {
		if !slices.Equal(w.kube.warnings, want) {
			w.Errorf("the events are %q, want %q", w.kube.warnings, want)
		}
	})
}

func TestALateDependencyStallsAfterTwoMinutesAndThenConverges(t *testing.T) {
	test(t, func(w *world) {
		w.apply("a", specOf("a 1"))
		arrive := w.lack("unknown-topic")
		w.applyAndWait("team", "a", specOf("a 2"), patience-2*time.Second)
		if s := w.want("a", retrying); s.Conditions[1].Type != "Reconciling" {
			w.Fatalf("the conditions are %+v", s.Conditions)
		}
		time.Sleep(3 * time.Second)
		w.want("a", refused)
		w.failOver()
		w.sent()
		version := w.stored("weirjobs/team/a").Status
		time.Sleep(time.Hour)
		if n := len(w.sent()); n < 25 || n > 35 {
			w.Fatalf("%d attempts in an hour", n)
		}
		if s := w.want("a", refused); !s.WaitingSince.Equal(version.WaitingSince) {
			w.Fatalf("the wait began again at %v", s.WaitingSince)
		}
		w.wantJob(jobmanager.Running, 1)
		arrive()
		w.settle()
		if s := w.want("a", running); s.Version != 2 || !s.WaitingSince.IsZero() {
			w.Fatalf("the status is %+v", s)
		}
		w.wantWarnings("Retrying", "Refused")
	})
}

func TestAFinalRefusalEndsTheRetries(t *testing.T) {
	test(t, func(w *world) {
		w.apply("a", specOf("a 1"))
		arrive := w.lack("secret-unavailable")
		w.applyAndWait("team", "a", `{"documents": [{"kind": "weir.v1/module", "spec": {"file": "`+digestOf("a 2")+`"}}]}`, time.Minute)
		w.want("a", retrying)
		w.applyAndWait("team", "a", specOf("a retyped"), time.Second)
		w.want("a", refused)
		arrive()
		w.sent()
		w.settle()
		w.wantSent()
	})
}

func TestASecretMayReachTheTaskManagersLast(t *testing.T) {
	for _, exists := range []bool{false, true} {
		test(t, func(w *world) {
			var arrived atomic.Bool
			w.cluster.Configure = func(c *taskmanager.Config) {
				c.Secrets = func(string) (string, error) {
					if !arrived.Load() {
						return "", errors.New("no such file")
					}
					return "s3cret", nil
				}
			}
			w.failOver()
			if exists {
				w.apply("a", specOf("a 1"))
			}
			spec := strings.Replace(specOf("a 2"), `"parallelism": 1`, `"parallelism": 1, "secrets": {"key": "${file:shop/key.readable}"}`, 1)
			w.applyAndWait("team", "a", spec, time.Minute)
			w.want("a", retrying)
			if exists {
				if job := w.wantJob(jobmanager.Running, 1); job.Restarts > 0 {
					w.Fatalf("the job has restarted %d times", job.Restarts)
				}
			}
			arrived.Store(true)
			w.settle()
			w.want("a", running)
		})
	}
}

func TestAJobThatPrecedesItsGrantIsNotStalled(t *testing.T) {
	test(t, func(w *world) {
		w.applyAndWait("early", "a", specOf("a 1"), time.Minute)
		w.wantOf("weirjobs/early/a", retrying)
		w.grant("shop", `{"kubernetesNamespaces": ["early"]}`)
		w.wantOf("weirjobs/early/a", running)
		w.wantWarnings("Retrying")
	})
}

func TestAJobWaitsForTheFunctionOfItsPredecessor(t *testing.T) {
	test(t, func(w *world) {
		w.apply("a", specOf("a 1"))
		w.apply("renamed", strings.Replace(specOf("a 1"), `"name": "a"`, `"name": "renamed"`, 1))
		w.want("renamed", refused)
		w.remove("a")
		w.operate(http.MethodDelete, "/v1/jobs/a", nil)
		w.want("renamed", running)
	})
}

func TestTheCauseOfAnOutageReplacesTheWaitForANamespace(t *testing.T) {
	test(t, func(w *world) {
		w.interfere(func(*http.Request) bool { return true })
		w.kube.edit(kubeapi.WeirNamespaces, "", "shop", func(o *object) { o.Spec = []byte(`{"kubernetesNamespaces": ["team"], "policy": {}}`) })
		synctest.Wait()
		w.applyAndWait("team", "a", specOf("a 1"), time.Second)
		waits := func() bool {
			s := w.want("a", retrying)
			return strings.HasPrefix(s.ready().Message, errUnapplied.Error())
		}
		if !waits() {
			w.Fatal("the job does not wait for its namespace")
		}
		w.interfere(func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/v1/jobs") })
		time.Sleep(20 * time.Second)
		if waits() {
			w.Fatal("the job still reports that it waits for its namespace")
		}
	})
}

func TestQuantities(t *testing.T) {
	for text, want := range map[string]int64{
		`16`: 16, `"16"`: 16, `"10Gi"`: 10 << 30, `"10GiB"`: 10 << 30, `"1.5Ki"`: 1536, `"500M"`: 5e8, `"1k"`: 1000, `"0.0001Ki"`: 1,
		`"100m"`: -1, `"1.5"`: -1, `-1`: -1, `""`: -1, `"8Ei"`: -1, `"9223372036854775808"`: -1, `"ten"`: -1,
	} {
		if got, ok := parseQuantity(json.RawMessage(text)); ok != (want >= 0) || ok && got != want {
			t.Errorf("%s is %d, %v; want %d", text, got, ok, want)
		}
	}
	test(t, func(w *world) {
		w.grant("shop", `{"quota": {"stateBytes": "10 gigs"}}`)
		w.wantOf("weirnamespaces/shop", refused)
		w.grant("shop", `{"quota": {"stateBytes": "10Gi"}}`)
		w.wantOf("weirnamespaces/shop", applied)
		var quota jobmanager.QuotaView
		w.must(w.admin.get(w.Context(), "/v1/quotas/shop", &quota))
		if quota.Limits.State != 10<<30 {
			w.Fatalf("the quota is %+v", quota.Limits)
		}
	})
}

func TestTheDefaultPolicyPrecedesEveryJobAndIsAppliedOnce(t *testing.T) {
	test(t, func(w *world) {
		w.crash()
		w.defaultPolicy = access.Policy{access.Host: {}}
		w.interfere(func(r *http.Request) bool { return r.URL.Path == "/v1/policies/*" })
		w.start()
		w.apply("a", specOf("a 1"))
		if slices.Contains(w.sent(), deployA) {
			w.Fatal("the job was deployed without the policy")
		}
		w.interfere(nil)
		w.settle()
		w.want("a", running)
		if w.store.Policy("*")[access.Host] == nil {
			w.Fatal("the policy is not set")
		}
		w.operate(http.MethodPut, "/v1/policies/*", access.Policy{access.Host: {"b:1"}})
		w.failOver()
		w.must(w.store.Policy("*").Check(access.Host, "b:1"))
	})
}
