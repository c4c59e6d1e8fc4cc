package kubernetes

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

const (
	templateLabel = "weir.run/pod-template"
	revisionLabel = "weir.run/pod-template-hash"
)

// manifest keeps the spec opaque, so that a template can use every field of its Kubernetes version.
type manifest struct {
	Metadata kubeapi.Metadata `json:"metadata"`
	Spec     json.RawMessage  `json:"spec"`
}

type podTemplate struct {
	Metadata kubeapi.Metadata
	Template manifest
}

// revision changes if the pods would, but not with the template's own metadata.
func (t *podTemplate) revision() string {
	m := &t.Template
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", m.Metadata.Labels, m.Metadata.Annotations, m.Spec))
	return hex.EncodeToString(sum[:8])
}

func (t *podTemplate) instantiate(name string) manifest {
	labels := map[string]string{}
	maps.Copy(labels, t.Template.Metadata.Labels)
	labels[templateLabel], labels[revisionLabel] = t.Metadata.Name, t.revision()
	// kubectl drain refuses to evict a pod that has no controller.
	owner := map[string]any{"apiVersion": "v1", "kind": "PodTemplate", "name": t.Metadata.Name, "uid": t.Metadata.UID, "controller": true}
	return manifest{
		Metadata: kubeapi.Metadata{Name: name, Labels: labels, Annotations: t.Template.Metadata.Annotations, OwnerReferences: []map[string]any{owner}},
		Spec:     t.Template.Spec,
	}
}

type pod struct {
	Metadata kubeapi.Metadata
	Status   struct {
		cause
		Phase      string
		Conditions []struct {
			cause
			Type, Status string
		}
		InitContainerStatuses, ContainerStatuses []struct {
			State, LastState struct{ Waiting, Terminated cause }
		}
	}
}

type cause struct {
	Reason, Message string
	ExitCode        int
}

// describe returns one line, although a termination message can have several.
func (c cause) describe() string {
	return strings.TrimSuffix(c.Reason+": "+strings.Join(strings.Fields(c.Message), " "), ": ")
}

func (p *pod) terminating() bool { return p.Metadata.DeletionTimestamp != "" }

func (p *pod) exited() bool { return p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded" }

// eviction returns the reason why Kubernetes has stopped the pod, or "". The kubelet sets the pod's
// own reason. The eviction API, preemption and taints set a condition, also if they then fail.
func (p *pod) eviction() string {
	if p.Status.Reason == "Evicted" {
		return p.Status.describe()
	}
	for _, condition := range p.Status.Conditions {
		if condition.Type == "DisruptionTarget" && condition.Status == "True" && (p.terminating() || p.exited()) {
			return condition.describe()
		}
	}
	return ""
}

// problem returns the reason why the pod is not running, if Kubernetes reports one.
func (p *pod) problem() string {
	if p.Status.Reason != "" {
		return p.Status.describe()
	}
	for _, condition := range p.Status.Conditions {
		if condition.Type == "PodScheduled" && condition.Status == "False" {
			return condition.describe()
		}
	}
	for _, container := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		switch state, last := container.State, container.LastState.Terminated; {
		case state.Waiting.Reason != "" && last.ExitCode != 0:
			return fmt.Sprintf("%s after exit code %d: %s", state.Waiting.Reason, last.ExitCode, last.describe())
		case state.Waiting.Reason != "":
			return state.Waiting.describe()
		case state.Terminated.ExitCode != 0:
			return fmt.Sprintf("exit code %d: %s", state.Terminated.ExitCode, state.Terminated.describe())
		}
	}
	return ""
}
