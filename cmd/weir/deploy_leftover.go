package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// planDeployment plans weir deploy. A .wasm file is deployed alone if the module.yaml next to it is
// unusable and names none of its functions, unless a deployed job would lose its settings.
func planDeployment(ctx context.Context, s *shell, api *apiclient.Client, path string) (*project.Plan, error) {
	plan, unusable := project.Load(s.env(), path)
	if !project.IsModule(path) || unusable == nil && (plan.Job == nil || slices.ContainsFunc(plan.Modules, func(m project.Module) bool { return m.Source })) {
		return plan, unusable
	}
	if unusable == nil {
		_, unusable = uploadPlan(ctx, api, plan)
		if _, invalid := errors.AsType[*functions.ParseError](unusable); !invalid && !plan.LacksModule() {
			return plan, unusable
		}
	}
	alone := &project.Plan{Modules: []project.Module{{File: path}}}
	d, err := uploadPlan(ctx, api, alone)
	if err != nil {
		return nil, unusable
	}
	document := project.Leftover(path, d.Modules[0].Description)
	if document == "" {
		return nil, unusable
	}
	switch configured, err := hasSettings(ctx, api, d.job); {
	case err != nil:
		return nil, err
	case configured:
		return nil, usererr.WithHint(unusable, fmt.Sprintf(
			"job %s would lose its settings without %s; correct the file, or pass --no-config to drop them", d.job.Name, s.env().Rel(document)))
	}
	alone.Warnings = []string{fmt.Sprintf("%s is ignored because it names none of the functions of %s and cannot be used: %v",
		s.env().Rel(document), alone.Modules[0].Name(), unusable)}
	return alone, nil
}

// hasSettings reports whether a job exists and has settings from a module.yaml.
func hasSettings(ctx context.Context, api *apiclient.Client, job *functions.Job) (bool, error) {
	var versions []jobmanager.VersionView
	err := api.CallFor(ctx, http.MethodGet, job, "versions", nil, &versions)
	if p, ok := errors.AsType[*router.Problem](err); ok && p.Status == http.StatusNotFound {
		return false, nil
	}
	return slices.ContainsFunc(versions, func(v jobmanager.VersionView) bool { return v.Current && project.HasSettings(&v.Spec) }), err
}
