package kubecluster

import (
	"cmp"
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/weir-run/weir/internal/base/kubeapi"
)

// Pod has the fields of a Kubernetes Pod that the node supports.
type Pod struct {
	Metadata kubeapi.Metadata
	Spec     struct {
		NodeName, ServiceAccountName  string
		AutomountServiceAccountToken  bool
		TerminationGracePeriodSeconds int
		Containers                    []container
		Volumes                       []volume
	}
}

type container struct {
	Name, Image, WorkingDir string
	Args                    []string
	Env                     []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts   []struct{ Name, MountPath string }
	ReadinessProbe struct {
		HTTPGet struct{ Path, Port, Scheme string }
	}
}

// volume is a Secret, or else an empty directory.
type volume struct {
	Name   string
	Secret struct{ SecretName string }
}

var (
	// podHost matches POD.SERVICE:, the DNS name of a StatefulSet's pod.
	podHost    = regexp.MustCompile(`[a-z][-a-z0-9]*-[0-9]+\.[-a-z0-9]+:`)
	portSuffix = regexp.MustCompile(`:[0-9]+\b`)
)

// prepare writes a pod's volumes, and gives cmd the container's arguments and environment with
// local paths and addresses.
func (n *Node) prepare(ctx context.Context, p *Pod, cmd *exec.Cmd) error {
	c, ip, root := &p.Spec.Containers[0], n.ip(p.Metadata.Name), filepath.Join(n.cluster.dir, "pods", p.Metadata.UID)
	for _, v := range p.Spec.Volumes {
		if err := n.writeVolume(ctx, &v, filepath.Join(root, v.Name)); err != nil {
			return err
		}
	}
	host, port, _ := net.SplitHostPort(n.cluster.Address)
	cmd.Env = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	if p.Spec.AutomountServiceAccountToken {
		if _, err := n.cluster.ServiceAccount(ctx, p.Spec.ServiceAccountName, root); err != nil {
			return err
		}
		cmd.Env = append(cmd.Env, "WEIR_SERVICE_ACCOUNT_DIR="+root)
	}
	pairs := []string{"=:", "=" + ip + ":"} // a wildcard listener
	for _, mount := range c.VolumeMounts {
		pairs = append(pairs, mount.MountPath, filepath.Join(root, mount.Name))
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "status.podIP": ip}
	for _, variable := range c.Env {
		value := cmp.Or(variable.Value, fields[variable.ValueFrom.FieldRef.FieldPath])
		pairs, cmd.Env = append(pairs, "$("+variable.Name+")", value), append(cmd.Env, variable.Name+"="+value)
	}
	local := strings.NewReplacer(pairs...)
	cmd.Dir = local.Replace(c.WorkingDir)
	for _, arg := range c.Args {
		cmd.Args = append(cmd.Args, n.resolve(local.Replace(arg)))
	}
	return nil
}

// resolve replaces pod DNS names and container ports.
func (n *Node) resolve(arg string) string {
	arg = podHost.ReplaceAllStringFunc(arg, func(host string) string {
		name, _, _ := strings.Cut(host, ".")
		return n.ip(name) + ":"
	})
	return portSuffix.ReplaceAllStringFunc(arg, func(port string) string { return ":" + cmp.Or(n.ports[port[1:]], port[1:]) })
}

func (n *Node) writeVolume(ctx context.Context, v *volume, dir string) error {
	if v.Secret.SecretName == "" {
		return writeFiles(dir, nil)
	}
	data, err := n.cluster.Secret(ctx, v.Secret.SecretName)
	if err != nil {
		return err
	}
	return writeFiles(dir, data)
}
