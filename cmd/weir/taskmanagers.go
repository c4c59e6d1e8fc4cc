package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func taskManagersCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:     "taskmanagers",
		Short:   "List TaskManagers, with their slots, cores, memory, labels and jobs",
		Example: "  weir taskmanagers",
		Args:    arguments(0, 0),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			var all []jobmanager.TaskManagerView
			if err := api.Get(ctx, &all, "v1", "taskmanagers"); err != nil {
				return err
			}
			return s.show(all, func(t *table) {
				t.row("TASKMANAGER", "SLOTS", "CORES", "MEMORY", "GROUP", "LABELS", "ADDRESS", "JOBS")
				for i := range all {
					m := &all[i]
					var cores, memory string
					if m.Resources.Cores > 0 {
						cores = fmt.Sprintf("%g/%g", m.Reserved.Cores, m.Resources.Cores)
					}
					if m.Resources.Memory > 0 {
						memory = size(m.Reserved.Memory) + "/" + size(m.Resources.Memory)
					}
					t.row(m.Name, fmt.Sprintf("%d/%d", m.Used, m.Slots), or(cores), or(memory), or(m.SlotGroup), or(m.Labels.String()), or(m.Address), strings.Join(m.Jobs, ", "))
				}
				showHealth(t, all)
			})
		}),
	}
}

// showHealth lists the faults and warnings below the table.
func showHealth(t *table, all []jobmanager.TaskManagerView) {
	for i := range all {
		m := &all[i]
		for _, f := range m.Faults {
			t.row(fmt.Sprintf("%s has a fault (%s): %s", m.Name, f.Dependency, f.Cause))
		}
		if m.Warning != "" {
			t.row(m.Name + " has a warning: " + m.Warning)
		}
	}
}

// or is text for a table, which has '-' where there is none.
func or(text string) string { return cmp.Or(text, "-") }
