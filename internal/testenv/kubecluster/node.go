package kubecluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

const (
	// NodeName is the name of the only node.
	NodeName = "local"
	// NodeAddress is where pods reach the servers of a test.
	NodeAddress = "10.244.0.1"

	module = "github.com/weir-run/weir/"
)

// Node is the cluster of tools/kubernetes-node.sh, which starts and stops it.
type Node struct{ *Cluster }

// Pod has the fields of a Kubernetes Pod that tests read.
type Pod struct {
	Metadata kubeapi.Metadata
	Spec     struct{ Containers []struct{ Image string } }
	Status   struct {
		ContainerStatuses []struct {
			ContainerID string
			Ready       bool
		}
	}
}

// Ready reports whether the pod passes its readiness probe and is not being deleted.
func (p *Pod) Ready() bool {
	return p.Metadata.DeletionTimestamp == "" && len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].Ready
}

// Join connects to the node on whose network this process runs, and creates Namespace. It adds the
// image localhost/weir:TAG for each entry of binaries, which maps tags to paths.
func Join(ctx context.Context, binaries map[string]string) (*Node, error) {
	dir := os.Getenv("WEIR_TEST_NODE")
	if dir == "" {
		return nil, errors.New("there is no Kubernetes node; run this program with tools/kubernetes-node.sh")
	}
	n := &Node{&Cluster{Address: net.JoinHostPort(NodeAddress, "6443"), dir: dir}}
	token, err := os.ReadFile(filepath.Join(dir, "token"))
	if err != nil {
		return nil, err
	}
	if n.Admin, err = n.login(filepath.Join(dir, "admin"), strings.TrimSpace(string(token))); err != nil {
		return nil, err
	}
	pause := filepath.Join(dir, "pause")
	if err := goCommand(ctx, "build", "-o", pause, module+"internal/testenv/kubecluster/testdata/pause"); err != nil {
		return nil, err
	}
	err = n.addImage(ctx, "localhost/pause", "latest", pause)
	for tag, binary := range binaries {
		err = errors.Join(err, n.addImage(ctx, "localhost/weir", tag, binary))
	}
	return n, errors.Join(err, n.createNamespace(ctx))
}

// addImage builds an image as `make image` does, and imports it.
func (n *Node) addImage(ctx context.Context, repository, tag, binary string) error {
	archive := filepath.Join(n.dir, "image.tar")
	defer os.Remove(archive)
	if err := goCommand(ctx, "run", module+"tools/internal/image", "-binary", binary, "-licenses", os.DevNull, "-tag", tag, "-o", archive); err != nil {
		return err
	}
	return n.ctr(ctx, "images", "import", "--base-name", repository, archive)
}

func goCommand(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}

func (n *Node) ctr(ctx context.Context, args ...string) error {
	return n.Command(ctx, "ctr", append([]string{"--address", filepath.Join(n.dir, "containerd.sock"), "--namespace=k8s.io"}, args...)...)
}

// Pods lists the pods that match a label selector.
func (n *Node) Pods(ctx context.Context, selector string) (pods []Pod, err error) {
	err = n.Admin.List(ctx, kubeapi.Pods, selector, &pods)
	return pods, err
}

// Signal sends a signal to a pod's process. If the process exits, the kubelet restarts it.
func (n *Node) Signal(ctx context.Context, name string, signal syscall.Signal) error {
	var pod Pod
	if err := n.Admin.Get(ctx, kubeapi.Pods, name, &pod); err != nil {
		return err
	}
	if len(pod.Status.ContainerStatuses) == 0 {
		return fmt.Errorf("pod %s has no container", name)
	}
	id := strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "containerd://")
	return n.ctr(ctx, "tasks", "kill", "--signal", strconv.Itoa(int(signal)), id)
}

// Evict asks to evict a pod, as kubectl drain does. It fails if a disruption budget forbids that.
func (n *Node) Evict(ctx context.Context, name string) error {
	eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": name}}
	return n.request(ctx, http.MethodPost, namespacePath+"/pods/"+name+"/eviction", eviction, nil)
}

// MountedSecret returns the file that a pod sees now in a Secret volume.
func (n *Node) MountedSecret(pod *Pod, volume, key string) ([]byte, error) {
	return os.ReadFile(filepath.Join(n.dir, "root/var/lib/kubelet/pods", pod.Metadata.UID, "volumes/kubernetes.io~secret", volume, key))
}
