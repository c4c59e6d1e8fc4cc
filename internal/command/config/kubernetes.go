package config

import (
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/access"
)

// The values of --high-availability and --driver that use Kubernetes.
const (
	HAKubernetes     = "kubernetes"
	DriverKubernetes = "kubernetes"
)

const (
	keyPodTemplate    = "pod-template"
	keyGitOps         = "gitops"
	keyDefaultPolicy  = "gitops-default-policy"
	keyServiceAccount = "service-account-dir"

	// DefaultServiceAccountDir is where the kubelet mounts a pod's credentials.
	DefaultServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

	objectNameRule = "up to 59 lowercase letters, digits and inner hyphens"
)

// objectName leaves room for a TaskManager's number in a DNS label.
var objectName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,57}[a-z0-9])?$`)

// Kubernetes holds the settings of the Lease election, the kubernetes driver and the reconciler.
type Kubernetes struct {
	GitOps            bool
	DefaultPolicy     access.Policy // nil leaves it alone
	PodTemplate       string
	ServiceAccountDir string // empty means DefaultServiceAccountDir
}

func addKubernetesFlags(flags *pflag.FlagSet) {
	flags.String(keyPodTemplate, "", "kubernetes driver: name of the PodTemplate object for TaskManagers")
	flags.String(keyServiceAccount, "", "directory with the ca.crt, namespace and token for Kubernetes (default: the pod's)")
}

// setDefaultPolicy parses the value of --gitops-default-policy.
func (k *Kubernetes) setDefaultPolicy(text string) error {
	switch {
	case text == "":
		return nil
	case !k.GitOps:
		return usererr.New("configuration: "+keyDefaultPolicy+" requires "+keyGitOps, "remove it, or set --gitops")
	}
	err := json.Unmarshal([]byte(text), &k.DefaultPolicy)
	if err == nil {
		err = k.DefaultPolicy.Validate()
	}
	if err != nil {
		return usererr.New(fmt.Sprintf("configuration: %s: %v", keyDefaultPolicy, err), `write JSON such as {"hosts": ["*.example.com:443"], "brokers": []}`)
	}
	return nil
}

func (m *Membership) checkKubernetes() error {
	switch template, driver := m.Kubernetes.PodTemplate, m.Fleet.Driver == DriverKubernetes; {
	case driver && !objectName.MatchString(template):
		return usererr.New(fmt.Sprintf("configuration: %s is %q; want the name of a PodTemplate", keyPodTemplate, template), "use "+objectNameRule)
	case !driver && template != "":
		return usererr.New("configuration: "+keyPodTemplate+" requires the kubernetes driver", "remove it, or set --driver kubernetes")
	case m.HA == HAKubernetes && !objectName.MatchString(m.ID):
		return usererr.New(fmt.Sprintf("configuration: %s is %q, which cannot name a Lease", keyCluster, m.ID), "use "+objectNameRule)
	}
	return nil
}
