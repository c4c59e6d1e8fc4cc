package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/backup"
)

// backupTimeout replaces the default of --timeout for commands that copy or read all state.
const backupTimeout = 24 * time.Hour

// backupCommands holds the flag that all commands on backups share.
type backupCommands struct {
	*shell
	storage string
}

func backupsCommand(s *shell) *cobra.Command {
	b := &backupCommands{shell: s}
	commands := []*cobra.Command{
		b.create(), b.list(), b.view("describe", "Describe a backup, and what a restore of it needs", http.MethodGet, ""),
		b.view("verify", "Verify the checksums of a backup", http.MethodPost, ":verify"), b.restore(), b.expire(), b.delete(),
	}
	for _, cmd := range commands {
		cmd.Flags().StringVar(&b.storage, "storage", "", "s3://bucket/prefix, or the absolute path of a directory on the server (default: its --backup-storage)")
	}
	return parentCommand("backups", "Back up and restore a server or cluster",
		`A backup has every job with its modules and state, and the tokens, policies, quotas and audit log.
Jobs keep running while it is taken. These commands need an admin of all namespaces.`,
		"  weir backups create --storage s3://acme-backups/weir", append(commands, b.resume(), b.startEmpty())...)
}

// run is withAPI without the default time limit.
func (b *backupCommands) run(do func(context.Context, *apiclient.Client, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if b.login.namespace != "" && !slices.Contains([]string{"restore", "resume", "start-empty"}, cmd.Name()) {
			return usererr.Usagef("%s covers all namespaces; remove --namespace", cmd.CommandPath())
		}
		if !cmd.Flags().Changed("timeout") {
			b.timeout = backupTimeout
		}
		return b.withAPI(do)(cmd, args)
	}
}

// path returns the route of a backup, or of all if name is empty.
func (b *backupCommands) path(name, verb string, query ...string) string {
	path := "/v1/backups"
	if name != "" {
		path = apiclient.Path("v1", "backups", name)
	}
	return path + verb + apiclient.Query(append(query, "storage", b.storage)...)
}

func (b *backupCommands) create() *cobra.Command {
	return &cobra.Command{
		Use: "create [NAME]", Short: "Back up the running server or cluster",
		Long:    "The default name is the time. If a job cannot be saved, the others still are, and the exit code is 1.",
		Example: "  weir backups create before-the-upgrade --storage /mnt/backups",
		Args:    arguments(0, 1),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var made backup.Backup
			err := b.withProgress("backing up", func() error {
				return api.Post(ctx, b.path("", "", "name", strings.Join(args, "")), nil, &made)
			})
			for _, j := range made.Jobs {
				if j.RandomKeys {
					b.warn("after a restore, job " + j.Name + " would repeat service calls with new idempotency keys; set compatibility: 0.6.0, and back up again")
				}
			}
			if err == nil {
				err = b.show(made, func(t *table) { t.row("saved", backupSummary(&made)) })
			}
			if err != nil || len(made.Failed) == 0 {
				return err
			}
			return usererr.New(fmt.Sprintf("backup %s lacks %s", made.Name, plural(len(made.Failed), "job")), unsavedJobs(made.Failed)...)
		}),
	}
}

func backupSummary(b *backup.Backup) string {
	return fmt.Sprintf("%s: %s, %s", b.Name, plural(len(b.Jobs), "job"), size(b.Bytes))
}

func unsavedJobs(failed []backup.SavedJob) (lines []string) {
	for _, j := range failed {
		lines = append(lines, j.Name+": "+strings.ReplaceAll(j.Error, "\n", "; "))
	}
	return lines
}

func (b *backupCommands) list() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List backups, oldest first", Example: "  weir backups list", Args: arguments(0, 0),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			var all []backup.Backup
			if err := api.Call(ctx, http.MethodGet, b.path("", ""), nil, &all); err != nil {
				return err
			}
			return b.show(all, func(t *table) {
				t.row("NAME", "STATE", "TIME", "JOBS", "FAILED", "SIZE", "INSTALLATION")
				for _, v := range all {
					t.row(v.Name, v.State, backupTime(v.Time), fmt.Sprint(len(v.Jobs)), fmt.Sprint(len(v.Failed)), size(v.Bytes), installationOf(&v))
				}
			})
		}),
	}
}

func backupTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

func installationOf(b *backup.Backup) string {
	switch {
	case b.Installation == "":
		return "-"
	case b.Foreign:
		return fmt.Sprintf("other (%.8s)", b.Installation)
	}
	return "this"
}

func (b *backupCommands) view(use, short, method, verb string) *cobra.Command {
	return &cobra.Command{
		Use: use + " NAME", Short: short, Example: "  weir backups " + use + " 20270103T020000Z", Args: arguments(1, 1),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var v backup.Backup
			if err := b.withProgress("reading "+args[0], func() error { return api.Call(ctx, method, b.path(args[0], verb), nil, &v) }); err != nil {
				return err
			}
			return b.show(v, func(t *table) {
				if verb != "" {
					t.row("verified", backupSummary(&v))
				} else {
					describeBackup(t, &v)
				}
				for _, line := range unsavedJobs(v.Failed) {
					t.row("not saved", line)
				}
			})
		}),
	}
}

func describeBackup(t *table, v *backup.Backup) {
	t.row("backup", backupSummary(v))
	t.row("state", strings.TrimSpace(v.State+" "+v.Error))
	t.row("time", backupTime(v.Time))
	for _, j := range v.Jobs {
		t.row("job", fmt.Sprintf("%s in namespace %s: version %d, checkpoint %s", j.Name, j.Namespace, j.Version, count(j.Checkpoint)))
		if len(j.Needs) > 0 {
			t.row("  needs", strings.Join(j.Needs, ", "))
		}
	}
}

func (b *backupCommands) expire() *cobra.Command {
	var keep int
	cmd := &cobra.Command{
		Use: "expire --keep N", Short: "Delete this installation's old backups",
		Long: `Keeps the newest N backups, and the last copy of any job that they could not save. Backups of other
installations stay; remove those with weir backups delete.`,
		Example: "  weir backups expire --keep 7", Args: arguments(0, 0),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			if keep < 1 {
				return usererr.Usagef("--keep is required, and must be 1 or more")
			}
			var deleted []backup.Backup
			if err := api.Call(ctx, http.MethodDelete, b.path("", "", "keep", fmt.Sprint(keep)), nil, &deleted); err != nil {
				return err
			}
			return b.show(deleted, func(t *table) {
				for _, v := range deleted {
					t.row("deleted", v.Name)
				}
				t.row("expired", plural(len(deleted), "backup"))
			})
		}),
	}
	cmd.Flags().IntVar(&keep, "keep", 0, "number of backups to keep")
	return cmd
}

func (b *backupCommands) delete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a backup", Example: "  weir backups delete before-the-upgrade", Args: arguments(1, 1),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if args[0] == "" {
				return usererr.Usagef("the backup's name is empty")
			}
			if err := api.Call(ctx, http.MethodDelete, b.path(args[0], ""), nil, nil); err != nil {
				return err
			}
			return b.show(map[string]string{"deleted": args[0]}, func(t *table) { t.row("deleted", args[0]) })
		}),
	}
}
