package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"

	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// proveOnKubernetes installs the chart on a real node, and disturbs it under load.
func (w *world) proveOnKubernetes(ctx context.Context) error {
	node, err := kubecluster.Join(ctx, map[string]string{"first": w.weir, "second": w.weir})
	if err != nil {
		return err
	}
	return (&release{world: w, node: node}).prove(ctx)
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
		pods, err := r.node.Pods(ctx, selector)
		var images []string
		for _, pod := range pods {
			images = append(images, strings.TrimPrefix(pod.Spec.Containers[0].Image, "localhost/"))
		}
		if slices.Sort(images); err == nil && !slices.Equal(images, want) {
			return fmt.Errorf("pods have the images %v; want %v", images, want)
		}
		return err
	})
}

func (r *release) wrongToken(ctx context.Context) error {
	for _, service := range []string{"weir", "weir-data"} {
		response := httptest.NewRecorder()
		r.node.Gateway(service, "wrong").ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/in/"+workload.Counter+"/c0", nil))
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
	return r.awaitImages(ctx, kubecluster.TaskManagers, "weir:first", "weir:first")
}

func (r *release) deleteTaskManager(ctx context.Context, flags ...string) error {
	before, err := r.awaitJob(ctx, allTasksRun)
	if err != nil {
		return err
	}
	if err := r.node.Command(ctx, "kubectl", append([]string{"delete", "pod", before.TaskStates[0].TaskManager}, flags...)...); err != nil {
		return err
	}
	_, err = r.awaitJob(ctx, func(job *jobmanager.JobView) bool { return job.Attempt > before.Attempt && allTasksRun(job) })
	return err
}

// loseLeader signals the leader and waits for the next one. A frozen leader then resumes.
func (r *release) loseLeader(ctx context.Context, signal syscall.Signal) error {
	holder, pod, err := r.node.AwaitLeader(ctx, "")
	if err != nil {
		return err
	}
	if err := r.node.Signal(ctx, pod, signal); err != nil {
		return err
	}
	if _, _, err = r.node.AwaitLeader(ctx, holder); err != nil || signal != syscall.SIGSTOP {
		return err
	}
	return r.node.Signal(ctx, pod, syscall.SIGCONT)
}

// brokenUpgrade waits until the rollout is stuck, with both old TaskManagers still there.
func (r *release) brokenUpgrade(ctx context.Context) error {
	if err := r.set(ctx, "image.tag=missing"); err != nil {
		return err
	}
	return r.awaitImages(ctx, kubecluster.TaskManagers, "weir:first", "weir:first", "weir:missing")
}

func (r *release) upgrade(ctx context.Context) error {
	if err := r.set(ctx, "image.tag=second"); err != nil {
		return err
	}
	return r.awaitImages(ctx, "", slices.Repeat([]string{"weir:second"}, 4)...)
}

// drain evicts all TaskManagers. The job must report why their successors are pending.
func (r *release) drain(ctx context.Context) error {
	if err := r.node.Command(ctx, "kubectl", "drain", kubecluster.NodeName, "--pod-selector="+kubecluster.TaskManagers, "--delete-emptydir-data", "--timeout=5m"); err != nil {
		return err
	}
	if _, err := r.awaitJob(ctx, func(job *jobmanager.JobView) bool { return strings.Contains(job.Waiting, "Unschedulable") }); err != nil {
		return err
	}
	return r.node.Command(ctx, "kubectl", "uncordon", kubecluster.NodeName)
}

// readBack reads the state from a new installation. It then stops the job, which must remove the
// TaskManagers, and reads the output.
func (r *release) readBack(ctx context.Context, result *result) error {
	ctx, cancel := context.WithTimeout(ctx, 5*readLimit)
	defer cancel()
	say("helm uninstall")
	if err := errors.Join(r.node.Command(ctx, "helm", "uninstall", "weir"), r.awaitImages(ctx, "")); err != nil {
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
	return errors.Join(r.world.readOutputs(ctx, &result.history), r.awaitImages(ctx, kubecluster.TaskManagers))
}
