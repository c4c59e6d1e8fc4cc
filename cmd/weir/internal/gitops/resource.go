package gitops

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/access"
)

// resource is a WeirJob or a WeirNamespace. The chart's gitops.yaml has their schemas.
type resource struct {
	Metadata kubeapi.Metadata
	Spec     struct {
		jobSpec
		namespaceSpec
	}
	Status status
}

type jobSpec struct {
	Documents []document
	Running   *bool // nil means true
	Adopt     bool
	Redeploy  string
	Allow     struct {
		Release                                 string
		IncompatibleWorkflows, NonRestoredState bool
	}
}

// revision identifies what a WeirJob deploys.
func (s *jobSpec) revision() string { return hashOf(s.Documents, s.Redeploy) }

// document is one document of module.yaml.
type document struct {
	Kind string                     `json:"kind"`
	Spec map[string]json.RawMessage `json:"spec"`
}

// namespaceSpec has a nil Quota or Policy if the resource leaves that setting alone.
type namespaceSpec struct {
	KubernetesNamespaces []string
	Quota                map[string]json.RawMessage // see limits
	Policy               access.Policy
}

const (
	jobKind    = "weir.v1/job"
	moduleKind = "weir.v1/module"
)

// jobNamePattern matches the names that can be part of a path. The deployment checks the rest.
var jobNamePattern = regexp.MustCompile(`^[\w.-]{1,255}$`)

func (o *resource) key() string {
	return strings.TrimPrefix(o.Metadata.Namespace+"/"+o.Metadata.Name, "/")
}

func (o *resource) deleting() bool { return o.Metadata.DeletionTimestamp != "" }

func (o *resource) sameSpec(other *resource) bool {
	return o.Metadata.UID == other.Metadata.UID && o.Metadata.Generation == other.Metadata.Generation && o.deleting() == other.deleting()
}

// text returns a field if it is a string, and otherwise its JSON, which is empty if it is absent.
func (d *document) text(field string) (s string) {
	if json.Unmarshal(d.Spec[field], &s) != nil {
		return string(d.Spec[field])
	}
	return s
}

// jobName returns the name of a WeirJob's job.
func (o *resource) jobName() string {
	for _, d := range o.Spec.Documents {
		if name := d.text("name"); d.Kind == jobKind && name != "" {
			return name
		}
	}
	return o.Metadata.Name
}

// moduleYAML returns the body of a WeirJob's deployment. JSON is valid YAML.
func (o *resource) moduleYAML(namespace string) ([]byte, error) {
	var parts [][]byte
	add := func(d document) {
		text, _ := json.Marshal(d) // it was decoded from JSON
		parts = append(parts, text)
	}
	own, hasJob := json.RawMessage(fmt.Sprintf("%q", namespace)), false
	for i, d := range o.Spec.Documents {
		switch file, named := d.text("file"), d.text("namespace"); {
		case d.Kind == moduleKind && d.text("digest") == "" && !strings.HasPrefix(file, "sha256:") && !strings.Contains(file, "@sha256:"):
			return nil, fmt.Errorf("documents[%d]: module %.256q has no digest; print the resource with weir resource", i, file)
		case d.Kind == jobKind && named != "" && named != namespace:
			return nil, fmt.Errorf("documents[%d]: the namespace is %.256q, but this Kubernetes namespace is granted %s; remove the field", i, named, namespace)
		case d.Kind == jobKind && !jobNamePattern.MatchString(o.jobName()):
			return nil, fmt.Errorf("documents[%d]: the name is %.256q; use letters, digits, '.', '_' and '-'", i, o.jobName())
		case d.Kind == jobKind:
			// Kubernetes has turned NO into false and 1.10 into 1.1, so the text that was written is lost.
			var config map[string]any
			_ = json.Unmarshal(d.Spec["config"], &config) // the deployment reports another shape
			for _, name := range slices.Sorted(maps.Keys(config)) {
				if _, ok := config[name].(string); !ok {
					return nil, fmt.Errorf("documents[%d]: config %.256q is not a string; put its value in quotes", i, name)
				}
			}
			spec := map[string]json.RawMessage{}
			maps.Copy(spec, d.Spec)
			d.Spec, spec["namespace"], hasJob = spec, own, true
		}
		add(d)
	}
	if !hasJob {
		add(document{jobKind, map[string]json.RawMessage{"namespace": own}})
	}
	return bytes.Join(parts, []byte("\n---\n")), nil
}

// hashOf identifies values. Revisions are stored, so a change of this function would deploy every
// resource again. The prefix keeps YAML from reading the result as a number.
func hashOf(values ...any) string {
	text, _ := json.Marshal(values) // they are plain data
	return fmt.Sprintf("r%.10x", sha256.Sum256(text))
}
