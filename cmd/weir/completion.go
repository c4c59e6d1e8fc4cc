package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func completionCommand(s *shell) *cobra.Command {
	shells := []string{"bash", "zsh", "fish", "powershell"}
	return &cobra.Command{
		Use:       "completion SHELL",
		Short:     "Print the completion script for bash, zsh, fish or powershell",
		Example:   "  source <(weir completion bash)",
		Args:      arguments(1, 1),
		ValidArgs: shells,
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(s.out, true)
			case "zsh":
				return root.GenZshCompletion(s.out)
			case "fish":
				return root.GenFishCompletion(s.out, true)
			case "powershell":
				return root.GenPowerShellCompletionWithDesc(s.out)
			}
			return usererr.Usagef("completion for %q: want one of %v", args[0], shells)
		},
	}
}

// completed are the words that a shell offers: none of them are files.
func completed(words []string, err error) ([]string, cobra.ShellCompDirective) {
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

// completeFunctions offers the function types that jobs run.
func (s *shell) completeFunctions(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return completed(nil, nil)
	}
	return completed(deployedFunctions(cmd.Context(), s))
}

func deployedFunctions(ctx context.Context, s *shell) ([]string, error) {
	api, err := s.api()
	if err != nil {
		return nil, err
	}
	var names []string
	err = api.EachJob(ctx, func(_ string, types []string) { names = append(names, types...) })
	return names, err
}

// completeTopics offers the topics of the broker.
func (s *shell) completeTopics(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return completed(nil, nil)
	}
	broker, err := s.broker(cmd.Context(), cmd.Flags())
	if err != nil {
		return completed(nil, err)
	}
	defer broker.Close()
	topics, err := broker.Topics(cmd.Context())
	names := make([]string, 0, len(topics))
	for i := range topics {
		names = append(names, topics[i].Name)
	}
	return completed(names, err)
}

// completeJobs offers the names of jobs to the shell.
func (s *shell) completeJobs(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return s.completeNames(cmd, args, "jobs")
}

// completeNames offers the names of one of the API's collections.
func (s *shell) completeNames(cmd *cobra.Command, args []string, collection string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	api, err := s.api()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	var all []struct {
		Name string `json:"name"`
	}
	if err := api.Get(cmd.Context(), &all, "v1", collection); err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	names := make([]string, 0, len(all))
	for _, one := range all {
		names = append(names, one.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// completeNamespaces offers the namespaces that have a quota or a job.
func (s *shell) completeNamespaces(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return completed(nil, nil)
	}
	api, err := s.api()
	if err != nil {
		return completed(nil, err)
	}
	var all []jobmanager.QuotaView
	err = api.Get(cmd.Context(), &all, "v1", "quotas")
	names := make([]string, 0, len(all))
	for i := range all {
		names = append(names, all[i].Namespace)
	}
	return completed(names, err)
}

// completeSavepoints offers the names of savepoints to the shell.
func (s *shell) completeSavepoints(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return s.completeNames(cmd, args, "savepoints")
}
