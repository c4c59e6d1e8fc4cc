package gitops

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/moduleyaml"
)

// Format returns the WeirJob of a job, as YAML.
func Format(job *functions.Job) (string, error) {
	text, exact, err := moduleyaml.Format(job)
	if err != nil {
		return "", err
	}
	if _, err := functions.ParseJob([]byte(text), "spec.documents", nil); err != nil {
		return "", err
	}
	if !exact {
		return "", errors.New("a resource cannot express all settings of this job; copy its documents from module.yaml")
	}
	var out strings.Builder
	name := strings.Trim(strings.ToLower(strings.NewReplacer("_", "-", ".", "-").Replace(job.Name)), "-")
	fmt.Fprintf(&out, "apiVersion: weir.run/v1alpha1\nkind: WeirJob\nmetadata:\n  name: %q\n", name)
	if strings.Contains(text, "$") { // Flux's postBuild would replace a secret reference with nothing
		out.WriteString("  annotations:\n    kustomize.toolkit.fluxcd.io/substitute: disabled\n")
	}
	out.WriteString("spec:\n  running: true\n  documents:\n")
	for document := range strings.SplitSeq(text, "\n---\n") {
		fmt.Fprintf(&out, "    - %s\n", strings.ReplaceAll(strings.TrimSuffix(document, "\n"), "\n", "\n      "))
	}
	return out.String(), nil
}
