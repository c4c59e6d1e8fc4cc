package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/cmd/weir/internal/gitops"
	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
)

func resourceCommand(s *shell) *cobra.Command {
	var options pushOptions
	var registry functions.ModuleRegistry
	cmd := &cobra.Command{
		Use:   "resource oci://HOST[/PREFIX] [PATH]",
		Short: "Push a project's modules, and print its job as a Kubernetes resource",
		Long: `Builds and pushes the modules like weir push, and prints a WeirJob in YAML. It has the settings of
module.yaml, and names each module by digest. PATH is a folder or its module.yaml.

References in module.yaml are resolved as by weir deploy: credentials stay references, and all other
values are printed. See weir help gitops.`,
		Example: `  weir resource oci://registry.example.com/ads > counter.yaml
  weir resource oci://registry.example.com/ads --pull-username ci --pull-password '${file:ads/registry}'`,
		Args: arguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.output == "json" {
				return usererr.Usagef("-o json: weir resource prints only YAML")
			}
			plan, err := planResource(s, args[1:])
			if err != nil {
				return err
			}
			registry.PlainHTTP = options.plainHTTP
			if options.ca != "" {
				pem, err := hostenv.ReadFile(s.env().Abs(options.ca), maxRegistryCABytes)
				if err != nil {
					return fmt.Errorf("--registry-ca: %w", err)
				}
				registry.CACert = string(pem)
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			all, err := s.pushPlan(ctx, plan, args[0], &options)
			if err != nil {
				return err
			}
			for i := range plan.Modules {
				if m := &plan.Job.Modules[i]; plan.Modules[i].Local() {
					m.File, m.Build, all = all[0].Reference, "", all[1:]
					if registry != (functions.ModuleRegistry{}) {
						m.Registry = &registry
					}
				}
			}
			text, err := gitops.Format(plan.Job)
			if err == nil {
				_, err = io.WriteString(s.out, text)
			}
			return err
		},
	}
	options.register(cmd)
	cmd.Flags().StringVar(&registry.Username, "pull-username", "", "user with which the server pulls the modules")
	cmd.Flags().StringVar(&registry.Password, "pull-password", "", "that user's password, as a reference to a secret on the server")
	cmd.Flags().StringVar(&registry.DockerConfig, "pull-docker-config", "", "instead of those two, a reference to a .dockerconfigjson on the server")
	return cmd
}

// planResource loads a project in which every module has a digest, or gets one from a push.
func planResource(s *shell, args []string) (*project.Plan, error) {
	path, err := deployPath(s, args, "", false)
	if err != nil {
		return nil, err
	}
	plan, err := project.Load(s.env(), path)
	if err != nil {
		return nil, err
	}
	if plan.Job == nil {
		return nil, usererr.New("a resource needs a "+project.DocumentName, "add one that lists the module and its topics")
	}
	for _, m := range plan.Modules {
		if ref, err := ociref.Parse(m.File); err == nil && cmp.Or(ref.Digest, m.Digest) == "" {
			return nil, usererr.New("module "+m.File+" has no digest", "use the reference that weir push prints")
		}
	}
	s.warn(plan.Warnings...)
	return plan, nil
}
