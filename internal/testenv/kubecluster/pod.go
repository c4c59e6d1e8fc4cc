package kubecluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
)

// prober does not verify certificates, like the kubelet.
var prober = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// pod is the life cycle of a Pod on the node.
type pod struct {
	Pod
	node        *Node
	kill        context.CancelFunc
	terminating atomic.Bool
	ready       atomic.Bool
	process     atomic.Pointer[os.Process]
	reported    string // the last status that the API server accepted
}

// run restarts the container until the pod is deleted, and then confirms the deletion.
func (p *pod) run(ctx context.Context) error {
	for ; ctx.Err() == nil; nextPoll(ctx) {
		switch executable := p.node.images[p.Spec.Containers[0].Image]; {
		case p.terminating.Load():
			options := object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}
			_ = p.node.cluster.request(ctx, http.MethodDelete, p.path(), options, nil) // repeated until the pod is gone
		case executable == "":
			p.report(ctx, false, "ErrImagePull")
		default:
			if err := p.runContainer(ctx, executable); err != nil && ctx.Err() == nil {
				return fmt.Errorf("pod %s: %w", p.Metadata.Name, err)
			}
			p.report(ctx, false, "CrashLoopBackOff")
		}
	}
	return nil
}

func (p *pod) runContainer(ctx context.Context, executable string) error {
	log, err := os.OpenFile(filepath.Join(p.node.cluster.dir, p.Metadata.Name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, executable)
	cmd.Stdout, cmd.Stderr = log, log
	if err := p.node.prepare(ctx, &p.Pod, cmd); err != nil {
		fmt.Fprintln(log, "cannot prepare the container:", err) // a Secret may not exist yet
		return nil
	}
	gone, err := child.Start(cmd)
	if err != nil {
		return err
	}
	p.process.Store(cmd.Process)
	for !p.terminating.Load() {
		select {
		case <-gone:
			if cmd.ProcessState.ExitCode() == 2 {
				return fmt.Errorf("panic or usage error; see %s", log.Name())
			}
			return nil
		case <-time.After(pollInterval):
			p.report(ctx, p.probe(), "")
		}
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	select {
	case <-gone:
	case <-time.After(time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second):
	}
	return child.Kill(cmd, gone)
}

func (p *pod) probe() bool {
	container := &p.Spec.Containers[0]
	get := container.ReadinessProbe.HTTPGet
	for _, port := range container.Ports {
		if port.Name != get.Port {
			continue
		}
		if response, err := prober.Get(strings.ToLower(get.Scheme) + "://" + p.node.Address(p.Metadata.Name, port.ContainerPort) + get.Path); err == nil {
			defer response.Body.Close()
			return response.StatusCode == http.StatusOK
		}
	}
	return false
}

// report updates the pod's status. waiting is the reason why the container is not running, if any.
func (p *pod) report(ctx context.Context, ready bool, waiting string) {
	p.ready.Store(ready)
	summary := fmt.Sprint(ready, waiting)
	if summary == p.reported {
		return
	}
	phase, state, condition := "Running", object{"running": object{}}, "False"
	if waiting != "" {
		state = object{"waiting": object{"reason": waiting}}
	}
	if p.process.Load() == nil {
		phase = "Pending"
	}
	if ready {
		condition = "True"
	}
	patch := object{"metadata": object{"uid": p.Metadata.UID}, "status": object{
		"phase": phase, "podIP": p.node.ip(p.Metadata.Name),
		"conditions":        []object{{"type": "Ready", "status": condition, "lastTransitionTime": time.Now().Format(time.RFC3339)}},
		"containerStatuses": []object{{"name": p.Spec.Containers[0].Name, "ready": ready, "state": state}},
	}}
	if p.node.cluster.request(ctx, http.MethodPatch, p.path()+"/status", patch, nil) == nil {
		p.reported = summary
	}
}

func (p *pod) path() string { return namespacePath + "/pods/" + p.Metadata.Name }
