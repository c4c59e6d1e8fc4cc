package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func savepointsCommand(s *shell) *cobra.Command {
	return parentCommand("savepoints", "Manage savepoints",
		`A savepoint is a self-contained copy of a checkpoint that is kept until you delete it. Use weir
deploy --savepoint to restore a job, clone it or move it to another cluster.`,
		"  weir savepoints create ad-billing --name before-the-sale",
		savepointsCreateCommand(s), savepointsListCommand(s),
		savepointViewCommand(s, "describe", "Describe a savepoint", http.MethodGet, ""),
		savepointViewCommand(s, "verify", "Verify the checksums of a savepoint", http.MethodPost, ":verify"),
		savepointsCopyCommand(s), savepointsDeleteCommand(s))
}

func savepointsCreateCommand(s *shell) *cobra.Command {
	var name string
	var migrate bool
	cmd := &cobra.Command{
		Use:               "create JOB",
		Short:             "Create a savepoint of a running or stopped job",
		Long:              "Returns after all files are written and the checkpoint's output is published.",
		Example:           "  weir savepoints create ad-billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if migrate {
				if err := migrateAll(ctx, s, api, args[0]); err != nil {
					return err
				}
			}
			var made jobmanager.SavepointView
			err := s.withProgress("saving "+args[0], func() error {
				return api.Post(ctx, apiclient.JobAction(args[0], "savepoint"), map[string]string{"name": name}, &made)
			})
			if errors.Is(err, context.DeadlineExceeded) {
				return &usererr.Error{Code: usererr.ExitTimeout, Message: "timed out: the savepoint is not complete",
					Hints: []string{
						"if weir savepoints list shows it, it has started; if it is missing, check weir jobs " + args[0] + " and create it again",
						"use --timeout to wait longer",
					}}
			}
			if err != nil {
				return err
			}
			return s.show(made, func(t *table) { savedRows(t, &made) })
		}),
	}
	cmd.Flags().StringVar(&name, "name", "", "savepoint name (default: the job name and the time)")
	cmd.Flags().BoolVar(&migrate, "migrate", false, "first migrate the state of all keys, like weir state migrate")
	return cmd
}

// migrateAll moves the state of every function of a job that declares such moves. Where some is left there is to be no savepoint, which would have it in its old form.
func migrateAll(ctx context.Context, s *shell, api *apiclient.Client, job string) error {
	spec, err := api.CurrentSpec(ctx, job)
	if err != nil {
		return err
	}
	for _, module := range spec.Modules {
		for _, f := range module.Description.Functions {
			if len(f.Moves) == 0 {
				continue
			}
			migrated, err := migrate(ctx, s, api, job, f.Type.String())
			if err != nil {
				return err
			}
			if err := unmoved(&migrated); err != nil {
				return err
			}
		}
	}
	return nil
}

func savedRows(t *table, v *jobmanager.SavepointView) {
	t.row("saved", fmt.Sprintf("%s: checkpoint %s of %s version %d, %s in %s", v.Name, count(v.Checkpoint), v.Job, v.Version, size(v.Bytes), plural(v.Files, "file")))
}

func savepointsListCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:               "list [JOB]",
		Short:             "List all savepoints, or those of one job",
		Example:           "  weir savepoints list",
		Args:              arguments(0, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			listed := []jobmanager.SavepointView{}
			err := api.Get(ctx, &listed, "v1", "savepoints")
			if err == nil && len(args) == 1 {
				listed, err = savepointsOf(ctx, api, listed, args[0])
			}
			if err != nil {
				return err
			}
			return s.show(listed, func(t *table) {
				t.row("SAVEPOINT", "STATE", "JOB", "VER", "TIME", "CHECKPOINT", "SIZE")
				for i := range listed {
					v := &listed[i]
					t.row(v.Name, v.State, v.Job, v.Version, clock(v.Time), count(v.Checkpoint), size(v.Bytes))
				}
			})
		}),
	}
}

// savepointsOf keeps the savepoints of one current or deleted job, without those of its namesakes.
func savepointsOf(ctx context.Context, api *apiclient.Client, all []jobmanager.SavepointView, job string) ([]jobmanager.SavepointView, error) {
	name, namespace := qualified.Split(job)
	all = slices.DeleteFunc(all, func(v jobmanager.SavepointView) bool {
		return qualified.Name(v.Job) != name || namespace != "" && v.Namespace != namespace
	})
	hasNamesakes := func(v jobmanager.SavepointView) bool { return qualified.Is(v.Job) || qualified.Is(v.Directory) }
	if namespace != "" || !slices.ContainsFunc(all, hasNamesakes) {
		return all, nil
	}
	err := api.Get(ctx, nil, "v1", "jobs", job)
	if p, ok := errors.AsType[*router.Problem](err); !ok || p.Status != http.StatusNotFound {
		return slices.DeleteFunc(all, func(v jobmanager.SavepointView) bool { return v.Job != job }), err
	}
	if slices.ContainsFunc(all, func(v jobmanager.SavepointView) bool { return v.Namespace != all[0].Namespace }) {
		return nil, usererr.New("several namespaces have savepoints of a deleted job "+job, "use "+qualified.Join(job, "NAMESPACE"))
	}
	return all, nil
}

// savepointViewCommand is a command that shows one savepoint.
func savepointViewCommand(s *shell, use, short, method, verb string) *cobra.Command {
	return &cobra.Command{
		Use:               use + " SAVEPOINT",
		Short:             short,
		Example:           "  weir savepoints " + use + " before-the-sale",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeSavepoints,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var v jobmanager.SavepointView
			err := s.withProgress("reading "+args[0], func() error {
				return api.Call(ctx, method, apiclient.Path("v1", "savepoints", args[0])+verb, nil, &v)
			})
			if err != nil {
				return err
			}
			return s.show(v, func(t *table) {
				if verb != "" {
					t.row("verified", fmt.Sprintf("%s: %s in %s", v.Name, size(v.Bytes), plural(v.Files, "file")))
					return
				}
				savepointRows(t, &v)
			})
		}),
	}
}

func savepointRows(t *table, v *jobmanager.SavepointView) {
	t.row("savepoint", v.Name)
	t.row("state", v.State)
	if v.Error != "" {
		t.row("error", v.Error)
	}
	t.row("job", fmt.Sprintf("%s version %d, at checkpoint %s", v.Job, v.Version, count(v.Checkpoint)))
	t.row("time", clock(v.Time))
	t.row("functions", strings.Join(v.Functions, " "))
	t.row("key groups", fmt.Sprintf("%d, in %s", v.KeyGroups, plural(v.Parallelism, "task")))
	t.row("files", fmt.Sprintf("%d, %s, under %s in checkpoint storage", v.Files, size(v.Bytes), v.Directory))
	if len(v.UsedBy) > 0 {
		t.row("used by", strings.Join(v.UsedBy, " "))
	}
}

func savepointsDeleteCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:               "delete SAVEPOINT",
		Short:             "Delete a savepoint that no job uses",
		Example:           "  weir savepoints delete before-the-sale",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeSavepoints,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var before jobmanager.SavepointView
			_ = api.Get(ctx, &before, "v1", "savepoints", args[0]) // a damaged one can be deleted too
			if err := api.Call(ctx, http.MethodDelete, apiclient.Path("v1", "savepoints", args[0]), nil, nil); err != nil {
				return err
			}
			if before.RestorePoints > 0 {
				s.warn("also deleted " + plural(before.RestorePoints, "restore point") + " that used its files")
			}
			return s.show(map[string]string{"deleted": args[0]}, func(t *table) { t.row("deleted", args[0]) })
		}),
	}
}
