package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/backup"
)

// backupKeeper backs up and restores the whole installation.
type backupKeeper interface{ Backups() backup.Service }

// backupRoutes serves a backupKeeper, which may be nil.
type backupRoutes struct {
	*API
	keeper backupKeeper
}

type backupInput struct {
	Backup  string `path:"backup" maxLength:"200" example:"20270103T020000Z" doc:"Backup name."`
	Storage string `query:"storage" maxLength:"4096" doc:"s3://bucket/prefix, or the absolute path of a directory on the leading JobManager. Defaults to --backup-storage."`
}

type backupsInput struct {
	Storage string `query:"storage" maxLength:"4096" doc:"s3://bucket/prefix, or the absolute path of a directory on the leading JobManager. Defaults to --backup-storage."`
}

type backupInputWith[B any] struct {
	Backup  string `path:"backup" maxLength:"200" example:"20270103T020000Z" doc:"Backup name."`
	Storage string `query:"storage" maxLength:"4096" doc:"As for listing backups."`
	Body    B
}

func backupOperation(id, method, path, summary, description string) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: method, Path: "/v1/backups" + path, Summary: summary, Description: description, Tags: []string{"backups"}, BodyReadTimeout: bodyTimeout,
		Errors: []int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity, http.StatusServiceUnavailable},
	}
}

// onBackups runs a call for as long as the client waits, and notes its arguments in the audit log.
func onBackups[V any](ctx context.Context, r backupRoutes, arguments any, call func(context.Context, backup.Service) (V, error)) (*body[V], error) {
	if r.keeper == nil {
		return nil, newProblem(http.StatusUnprocessableEntity, "backup-storage", "no backup storage", "this server does not support backups")
	}
	callerOf(ctx).audit.Detail = auditDetail(arguments)
	return unbounded(ctx, func(ctx context.Context) (V, error) { return call(ctx, r.keeper.Backups()) })
}

func (r backupRoutes) register(api huma.API) {
	huma.Register(api, backupOperation("list-backups", http.MethodGet, "", "List backups", "The oldest comes first."),
		func(ctx context.Context, in *backupsInput) (*body[[]backup.Backup], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) ([]backup.Backup, error) { return s.List(ctx, in.Storage) })
		})
	huma.Register(api, backupOperation("create-backup", http.MethodPost, "", "Back up all jobs, tokens, policies and quotas, and the audit log",
		"Returns after the index is written. Check the state: a partial backup lacks some jobs. If the client disconnects, the backup is abandoned."),
		func(ctx context.Context, in *struct {
			Storage string `query:"storage" maxLength:"4096" doc:"As for listing backups."`
			Name    string `query:"name" maxLength:"200" doc:"Defaults to the time."`
		}) (*body[backup.Backup], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) (backup.Backup, error) {
				return s.Create(ctx, in.Storage, in.Name)
			})
		})
	huma.Register(api, backupOperation("expire-backups", http.MethodDelete, "", "Delete this installation's old backups",
		"Returns the deleted backups. It also deletes unfinished ones, and keeps the last copy of a job that later backups lack."),
		func(ctx context.Context, in *struct {
			Storage string `query:"storage" maxLength:"4096" doc:"As for listing backups."`
			Keep    int    `query:"keep" required:"true" minimum:"1" doc:"Number of backups to keep."`
		}) (*body[[]backup.Backup], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) ([]backup.Backup, error) {
				return s.Expire(ctx, in.Storage, in.Keep)
			})
		})
	one := func(op huma.Operation, call func(backup.Service, context.Context, string, string) (backup.Backup, error)) {
		huma.Register(api, op, func(ctx context.Context, in *backupInput) (*body[backup.Backup], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) (backup.Backup, error) {
				return call(s, ctx, in.Storage, in.Backup)
			})
		})
	}
	one(backupOperation("get-backup", http.MethodGet, "/{backup}", "Describe a backup", ""), backup.Service.Describe)
	one(backupOperation("verify-backup", http.MethodPost, "/{backup}:verify", "Verify the checksums of a backup", ""), backup.Service.Verify)
	remove := backupOperation("delete-backup", http.MethodDelete, "/{backup}", "Delete a backup", "")
	remove.DefaultStatus = http.StatusNoContent
	huma.Register(api, remove, func(ctx context.Context, in *backupInput) (*struct{}, error) {
		_, err := onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) (bool, error) {
			return true, s.Delete(ctx, in.Storage, in.Backup)
		})
		return nil, err
	})
	r.registerRestore(api)
	r.registerMissing(api)
}

func (r backupRoutes) registerMissing(api huma.API) {
	register := func(op huma.Operation, call func(backup.Service, context.Context, string) (backup.Missing, error)) {
		huma.Register(api, op, func(ctx context.Context, in *struct {
			Job string `query:"job" required:"true" maxLength:"512" example:"orders@shop" doc:"NAME@NAMESPACE."`
		}) (*body[backup.Missing], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) (backup.Missing, error) { return call(s, ctx, in.Job) })
		})
	}
	register(backupOperation("find-missing-job", http.MethodGet, ":missing", "Find a missing job in the backups of other installations",
		"During an outage of --backup-storage, the last listing is used."), backup.Service.Missing)
	register(backupOperation("start-empty", http.MethodPost, ":start-empty", "Let a Kubernetes resource create its missing job without state",
		"The choice holds for this installation, until the job is deleted."), backup.Service.StartEmpty)
}

func (r backupRoutes) registerRestore(api huma.API) {
	huma.Register(api, backupOperation("restore-backup", http.MethodPost, "/{backup}:restore", "Restore a backup",
		"Adds what this installation lacks, and changes nothing that it has. Jobs are paused until their restore is confirmed."),
		func(ctx context.Context, in *backupInputWith[backup.Selection]) (*body[backup.RestorePlan], error) {
			return onBackups(ctx, r, in, func(ctx context.Context, s backup.Service) (backup.RestorePlan, error) {
				plan, err := s.Restore(ctx, in.Storage, in.Backup, in.Body)
				if r.cfg.Access != nil && err == nil {
					return plan, r.cfg.Access.Store.Refresh(ctx)
				}
				if plan.Tokens+plan.Policies > 0 {
					plan.Warnings = append(plan.Warnings, "the backup has tokens or policies, but this server has no authentication and ignores them; see weir help security")
				}
				return plan, err
			})
		})
	confirm := verbOperation("confirm-restore", "Confirm that the original of a restored job is gone")
	confirm.Description = "The job then starts, if it was meant to run when it was backed up. If a Kubernetes resource owns the job, that resource decides."
	confirm.Errors = append(confirm.Errors, http.StatusUnprocessableEntity)
	huma.Register(api, confirm, func(ctx context.Context, in *struct {
		JobPath
		Body backup.Confirmation
	}) (*body[backup.JobPlan], error) {
		return onBackups(ctx, r, in.Body, func(ctx context.Context, s backup.Service) (backup.JobPlan, error) {
			return s.Confirm(ctx, in.Job, in.Body)
		})
	})
}
