package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const taskManagerPods = "app.kubernetes.io/component=taskmanager"

// proveOnKubernetes installs the chart on a local control plane, and disturbs it under load.
func (w *world) proveOnKubernetes(ctx context.Context) (err error) {
	say("starting Kubernetes")
	r := &release{world: w}
	if r.cluster, err = kubecluster.Start(ctx, filepath.Join(w.dir, "kubernetes")); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.cluster.Stop()) }()
	weir, errPath := filepath.Abs(w.weir)
	r.node, err = r.cluster.AddNode(ctx, map[string]string{"weir:first": weir, "weir:second": weir}, chartControlPort, chartDataPort, chartRPCPort)
	if err = errors.Join(errPath, err, r.cluster.StartControllers()); err != nil {
		return err
	}
	ctx, stopNode := context.WithCancel(ctx)
	defer stopNode()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.node.Run(ctx) })
	group.Go(func() error {
		defer stopNode()
		return r.prove(ctx)
	})
	return group.Wait()
}

func (r *release) prove(ctx context.Context) error {
	gateway, err := r.install(ctx)
	if err != nil {
		return err
	}
	defer gateway.Close()
	w := r.world
	defer func() { w.server = nil }() // it has no process to kill
	if err := kubecluster.Eventually(ctx, func() error { return w.server.Get(ctx, "/v1/jobs", nil) }); err != nil {
		return err
	}
	invoker, err := r.openInvoker(ctx)
	if err != nil {
		return err
	}
	defer invoker.Close()
	w.server.DataPlane = invoker.URL
	if err := r.command(ctx, "deploy"); err != nil {
		return err
	}
	return w.proveScenario(ctx, []scenarioStep{
		{"send a wrong token", r.wrongToken},
		{"scale out", r.scaleOut},
		{"delete a TaskManager pod", func(ctx context.Context) error { return r.deleteTaskManager(ctx) }},
		{"force-delete a TaskManager pod", func(ctx context.Context) error { return r.deleteTaskManager(ctx, "--force") }},
		{"kill the leader", func(ctx context.Context) error { return r.loseLeader(ctx, syscall.SIGKILL) }},
		{"freeze the leader", func(ctx context.Context) error { return r.loseLeader(ctx, syscall.SIGSTOP) }},
		{"upgrade to a missing image", r.brokenUpgrade},
		{"upgrade", r.upgrade},
		{"drain the TaskManagers", r.drain},
	}, r.readBack)
}

// command changes the job, and waits until it runs.
func (r *release) command(ctx context.Context, args ...string) error {
	if _, err := r.cli(ctx, args...); err != nil {
		return err
	}
	_, err := r.awaitJob(ctx, allTasksRun)
	return err
}

func allTasksRun(job *jobmanager.JobView) bool {
	return job.State == jobmanager.Running && job.Tasks == job.Parallelism
}

func (r *release) awaitJob(ctx context.Context, wanted func(*jobmanager.JobView) bool) (job jobmanager.JobView, err error) {
	err = kubecluster.Eventually(ctx, func() error {
		job = jobmanager.JobView{}
		if err := r.world.server.Get(ctx, "/v1/jobs/"+workload.Job, &job); err != nil || wanted(&job) {
			return err
		}
		return fmt.Errorf("unexpected job: %+v", job)
	})
	return job, err
}

// awaitImages waits until the sorted images of the selected pods are as wanted.
func (r *release) awaitImages(ctx context.Context, selector string, want ...string) error {
	return kubecluster.Eventually(ctx, func() error {
		pods, err := r.cluster.Pods(ctx, selector)
		var images []string
		for _, pod := range pods {
			images = append(images, pod.Spec.Containers[0].Image)
		}
		if slices.Sort(images); err == nil && !slices.Equal(images, want) {
			return fmt.Errorf("pods have the images %v; want %v", images, want)
		}
		return err
	})
}

func (r *release) wrongToken(ctx context.Context) error {
	for _, service := range []string{"weir", "weir-data"} {
		proxy, err := r.proxy(ctx, service, "wrong")
		if err != nil {
			return err
		}
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/in/"+workload.Counter+"/c0", nil))
		if response.Code != http.StatusUnauthorized {
			return fmt.Errorf("service %s returned %d %s; want 401", service, response.Code, response.Body)
		}
	}
	return nil
}

func (r *release) scaleOut(ctx context.Context) error {
	if err := r.command(ctx, "scale", workload.Job, "--parallelism=4"); err != nil {
		return err
	}
	return r.awaitImages(ctx, taskManagerPods, "weir:first", "weir:first")
}

func (r *release) deleteTaskManager(ctx context.Context, flags ...string) error {
	before, err := r.awaitJob(ctx, allTasksRun)
	if err != nil {
		return err
	}
	if err := r.cluster.Command(ctx, "kubectl", append([]string{"delete", "pod", before.TaskStates[0].TaskManager}, flags...)...); err != nil {
		return err
	}
	_, err = r.awaitJob(ctx, func(job *jobmanager.JobView) bool { return job.Attempt > before.Attempt && allTasksRun(job) })
	return err
}

// awaitLeader returns the holder of the Lease and its pod, once that holder is not former.
func (r *release) awaitLeader(ctx context.Context, former string) (holder, pod string, err error) {
	err = kubecluster.Eventually(ctx, func() error {
		var lease struct {
			Spec struct{ HolderIdentity string }
		}
		err := r.cluster.Admin.Get(ctx, kubeapi.Leases, "weir-weir-jobmanager", &lease)
		holder = lease.Spec.HolderIdentity
		for _, pod = range r.node.Ready(nil) {
			if holder != former && strings.Contains(holder, r.node.Address(pod, chartRPCPort)) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the Lease is held by %q", holder))
	})
	return holder, pod, err
}

// loseLeader signals the leader and waits for the next one. A frozen leader then resumes.
func (r *release) loseLeader(ctx context.Context, signal syscall.Signal) error {
	holder, pod, err := r.awaitLeader(ctx, "")
	if err != nil {
		return err
	}
	if err := r.node.Signal(pod, signal); err != nil {
		return err
	}
	if _, _, err = r.awaitLeader(ctx, holder); err != nil || signal != syscall.SIGSTOP {
		return err
	}
	return r.node.Signal(pod, syscall.SIGCONT)
}

// brokenUpgrade waits until the rollout is stuck, with both old TaskManagers still there.
func (r *release) brokenUpgrade(ctx context.Context) error {
	if err := r.set(ctx, "image.tag=missing"); err != nil {
		return err
	}
	return r.awaitImages(ctx, taskManagerPods, "weir:first", "weir:first", "weir:missing")
}

func (r *release) upgrade(ctx context.Context) error {
	if err := r.set(ctx, "image.tag=second"); err != nil {
		return err
	}
	return r.awaitImages(ctx, "", slices.Repeat([]string{"weir:second"}, 4)...)
}

// drain evicts all TaskManagers. The job must report why their successors are pending.
func (r *release) drain(ctx context.Context) error {
	if err := r.cluster.Command(ctx, "kubectl", "drain", kubecluster.NodeName, "--pod-selector="+taskManagerPods, "--delete-emptydir-data", "--timeout=5m"); err != nil {
		return err
	}
	if _, err := r.awaitJob(ctx, func(job *jobmanager.JobView) bool { return strings.Contains(job.Waiting, "Unschedulable") }); err != nil {
		return err
	}
	return r.cluster.Command(ctx, "kubectl", "uncordon", kubecluster.NodeName)
}

// readBack reads the state from a new installation. It then stops the job, which must remove the
// TaskManagers, and reads the output.
func (r *release) readBack(ctx context.Context, result *result) error {
	ctx, cancel := context.WithTimeout(ctx, 5*readLimit)
	defer cancel()
	say("helm uninstall")
	if err := errors.Join(r.cluster.Command(ctx, "helm", "uninstall", "weir"), r.awaitImages(ctx, "")); err != nil {
		return err
	}
	gateway, err := r.install(ctx)
	if err != nil {
		return err
	}
	defer gateway.Close()
	if _, err := r.awaitJob(ctx, allTasksRun); err != nil {
		return err
	}
	if err := r.world.readState(ctx, &result.history); err != nil {
		return err
	}
	if _, err := r.cli(ctx, "stop", workload.Job); err != nil {
		return err
	}
	return errors.Join(r.world.readOutputs(ctx, &result.history), r.awaitImages(ctx, taskManagerPods))
}
