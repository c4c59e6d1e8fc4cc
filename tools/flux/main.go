// Command flux gives the end-to-end tests Flux's view of one manifest on standard input. It is a
// module of its own, so that Flux's libraries are not among Weir's dependencies.
//
//	flux substitute   prints the manifest after postBuild, with no variables set
//	flux health       prints its status for a health check, such as InProgress, Current or Failed
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/fluxcd/pkg/envsubst"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func main() {
	out, err := run(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(out)
}

func run(verb string) (string, error) {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return "", err
	}
	var object unstructured.Unstructured
	if err := yaml.Unmarshal(text, &object); err != nil {
		return "", err
	}
	switch verb {
	case "substitute":
		// Flux has this condition in its package kustomize, which would add a Kubernetes client.
		if object.GetAnnotations()["kustomize.toolkit.fluxcd.io/substitute"] == "disabled" {
			return string(text), nil
		}
		return envsubst.Eval(string(text), func(string) (string, bool) { return "", true })
	case "health":
		result, err := status.Compute(&object)
		if err != nil {
			return "", err
		}
		return result.Status.String(), nil
	}
	return "", errors.New("usage: flux substitute|health")
}
