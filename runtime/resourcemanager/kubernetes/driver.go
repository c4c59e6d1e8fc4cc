// Package kubernetes runs each TaskManager as a pod that is created from a PodTemplate object.
//
// The template, not a JobManager, owns the pods. They therefore survive a failover, and Kubernetes
// deletes them with the template. A pod and its TaskManager have the same name.
package kubernetes

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/runtime/resourcemanager"
)

// Driver is a resourcemanager.Driver and a resourcemanager.Lister. It keeps no state.
type Driver struct {
	Client   *kubeapi.Client
	Template string // name of the PodTemplate
}

var _ resourcemanager.Lister = Driver{}

// Start creates the pod unless it is pending or running. It replaces a pod that has exited.
func (d Driver) Start(ctx context.Context, name string) error {
	existing, err := d.find(ctx, name)
	switch {
	case err != nil:
		return err
	case existing == nil:
	case existing.terminating():
		return fmt.Errorf("pod %s is still terminating", name)
	case !existing.exited():
		return nil
	default:
		if err := d.delete(ctx, existing); err != nil {
			return err
		}
	}
	template, err := d.template(ctx)
	if err != nil {
		return err
	}
	if err := d.Client.Create(ctx, kubeapi.Pods, template.instantiate(name)); err != nil {
		return fmt.Errorf("create pod %s: %w", name, err)
	}
	return nil
}

// Stop deletes the pod with its grace period.
func (d Driver) Stop(ctx context.Context, name string) error {
	existing, err := d.find(ctx, name)
	if existing == nil {
		return err
	}
	return d.delete(ctx, existing)
}

// List returns the template's pods.
func (d Driver) List(ctx context.Context) ([]resourcemanager.Instance, error) {
	var pods []pod
	if err := d.Client.List(ctx, kubeapi.Pods, templateLabel+"="+d.Template, &pods); err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	template, err := d.template(ctx)
	if err != nil {
		return nil, err
	}
	revision := template.revision()
	var instances []resourcemanager.Instance
	for _, p := range pods {
		if p.terminating() {
			instances = append(instances, resourcemanager.Instance{Name: p.Metadata.Name, Terminating: true, Eviction: p.eviction()})
		} else {
			instances = append(instances, resourcemanager.Instance{
				Name: p.Metadata.Name, Problem: p.problem(), Exited: p.exited(), Outdated: p.Metadata.Labels[revisionLabel] != revision,
				Eviction: p.eviction(),
			})
		}
	}
	return instances, nil
}

// find returns nil if the pod does not exist, and an error if it belongs to something else.
func (d Driver) find(ctx context.Context, name string) (*pod, error) {
	var p pod
	switch err := d.Client.Get(ctx, kubeapi.Pods, name, &p); {
	case kubeapi.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get pod %s: %w", name, err)
	case p.Metadata.Labels[templateLabel] != d.Template:
		return nil, fmt.Errorf("pod %s was not created from PodTemplate %s; delete the pod or rename the template", name, d.Template)
	}
	return &p, nil
}

func (d Driver) delete(ctx context.Context, p *pod) error {
	if err := d.Client.Delete(ctx, kubeapi.Pods, p.Metadata); err != nil {
		return fmt.Errorf("delete pod %s: %w", p.Metadata.Name, err)
	}
	return nil
}

func (d Driver) template(ctx context.Context) (*podTemplate, error) {
	var t podTemplate
	if err := d.Client.Get(ctx, kubeapi.PodTemplates, d.Template, &t); err != nil {
		return nil, fmt.Errorf("get PodTemplate %s: %w", d.Template, err)
	}
	return &t, nil
}
