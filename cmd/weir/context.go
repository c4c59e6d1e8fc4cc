package main

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
)

func contextCommand(s *shell) *cobra.Command {
	// Each subcommand applies edit, unless that is nil, and lists the contexts.
	command := func(use, short, example string, n int, edit func(c *apiclient.Contexts, args []string)) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Example: "  weir context " + example, Args: arguments(n, n),
			RunE: func(_ *cobra.Command, args []string) error {
				contexts, err := apiclient.LoadContexts(s.env())
				if err == nil && len(args) > 0 {
					_, err = contexts.Get(args[0])
				}
				if err == nil && edit != nil {
					edit(contexts, args)
					err = contexts.Save()
				}
				if err != nil {
					return err
				}
				return s.showContexts(contexts)
			}}
	}
	return parentCommand("context", "Switch between saved servers", "A context is a server and a token that weir login has saved.", "  weir context use prod",
		command("list", "List the saved contexts", "list", 0, nil),
		command("use NAME", "Make a context the current one", "use prod", 1, func(c *apiclient.Contexts, args []string) { c.Current = args[0] }),
		command("unset", "Use no context, so that commands go to the local server", "unset", 0, func(c *apiclient.Contexts, _ []string) { c.Current = "" }),
		command("delete NAME", "Delete a context without revoking its token", "delete prod", 1, func(c *apiclient.Contexts, args []string) {
			if delete(c.ByName, args[0]); c.Current == args[0] {
				c.Current = ""
			}
		}),
	)
}

func (s *shell) showContexts(contexts *apiclient.Contexts) error {
	type view struct {
		Name    string `json:"name"`
		Server  string `json:"server"`
		Current bool   `json:"current"`
	}
	views := []view{}
	for _, name := range slices.Sorted(maps.Keys(contexts.ByName)) {
		views = append(views, view{name, contexts.ByName[name].Server, name == contexts.Current})
	}
	return s.show(views, func(t *table) {
		t.row("CONTEXT", "SERVER", "CURRENT")
		for _, v := range views {
			current := "-"
			if v.Current {
				current = "yes"
			}
			t.row(v.Name, v.Server, current)
		}
	})
}
