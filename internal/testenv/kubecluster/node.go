package kubecluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// NodeName is the name of the only node.
const NodeName = "local"

// Node stands in for the kubelet, the container runtime, cluster DNS and kube-proxy. It runs the
// first container of each pod as a process with its own loopback address, which requires Linux.
// It applies no security context, resource limit, liveness probe or network policy.
type Node struct {
	cluster *Cluster
	images  map[string]string // executables by image name
	ports   map[string]string // free local ports by container port

	mu   sync.Mutex
	ips  map[string]string // by pod name
	pods map[string]*pod   // by UID
}

// AddNode registers a node that has the given images, and whose pods may listen on the given ports.
func (c *Cluster) AddNode(ctx context.Context, images map[string]string, ports ...int) (*Node, error) {
	n := &Node{cluster: c, images: images, ports: map[string]string{}, ips: map[string]string{}, pods: map[string]*pod{}}
	free, err := loopback.Free(len(ports))
	if err != nil {
		return nil, err
	}
	for i, port := range ports {
		_, n.ports[strconv.Itoa(port)], _ = net.SplitHostPort(free[i])
	}
	node := object{"metadata": object{"name": NodeName}, "status": object{"capacity": object{"cpu": "64", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "100"}}}
	return n, errors.Join(
		c.request(ctx, http.MethodPost, "/api/v1/nodes", node, nil),
		c.request(ctx, http.MethodPatch, "/api/v1/nodes/"+NodeName, object{"spec": object{"taints": nil}}, nil),
	)
}

// Run runs the scheduled pods until ctx is done, and then kills them.
func (n *Node) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for nextPoll(ctx) {
		if listed, err := n.cluster.Pods(ctx, ""); err == nil {
			n.sync(ctx, group, listed)
		}
	}
	return group.Wait()
}

func (n *Node) sync(ctx context.Context, group *errgroup.Group, listed []Pod) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for uid, p := range n.pods {
		if !slices.ContainsFunc(listed, func(l Pod) bool { return l.Metadata.UID == uid }) {
			p.kill()
			delete(n.pods, uid)
		}
	}
	for _, l := range listed {
		if l.Spec.NodeName != NodeName {
			continue
		}
		if n.pods[l.Metadata.UID] == nil {
			ctx, kill := context.WithCancel(ctx)
			p := &pod{Pod: l, node: n, kill: kill}
			n.pods[l.Metadata.UID] = p
			group.Go(func() error { return p.run(ctx) })
		}
		n.pods[l.Metadata.UID].terminating.Store(l.Metadata.DeletionTimestamp != "")
	}
}

// Signal sends a signal to a pod's process. If the process exits, the node restarts it.
func (n *Node) Signal(name string, signal os.Signal) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pods {
		if process := p.process.Load(); process != nil && p.Metadata.Name == name {
			return process.Signal(signal)
		}
	}
	return fmt.Errorf("pod %s is not running", name)
}

// ip returns a pod's address. It depends only on the name, so it can replace a DNS name.
func (n *Node) ip(name string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ips[name] == "" {
		n.ips[name] = fmt.Sprintf("127.0.1.%d", len(n.ips)+2)
	}
	return n.ips[name]
}

// Address returns the local address of a pod's container port.
func (n *Node) Address(name string, port int) string {
	return net.JoinHostPort(n.ip(name), n.ports[strconv.Itoa(port)])
}

// Ready returns the names of the ready pods that have all the labels of selector.
func (n *Node) Ready(selector map[string]string) (names []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pods {
		selected := p.ready.Load() && !p.terminating.Load()
		for key, value := range selector {
			selected = selected && p.Metadata.Labels[key] == value
		}
		if selected {
			names = append(names, p.Metadata.Name)
		}
	}
	return names
}

// Pods lists the pods that match a label selector.
func (c *Cluster) Pods(ctx context.Context, selector string) (pods []Pod, err error) {
	err = c.Admin.List(ctx, kubeapi.Pods, selector, &pods)
	return pods, err
}
