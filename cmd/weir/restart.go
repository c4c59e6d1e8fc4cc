package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const postgresIngress = "weir.v1/postgres-ingress"

func restartCommand(s *shell) *cobra.Command {
	cmd := jobActionCommand(s, "restart", "Restart a job from a checkpoint",
		`A running job takes a final checkpoint first. Any other job resumes from its last checkpoint.

If a PostgreSQL ingress has missed changes, its error gives a command with --rebuild or --snapshot.`,
		"restarted")
	snapshots := cmd.Flags().StringToInt("snapshot", nil, "`INGRESS=NUMBER`: raise a PostgreSQL ingress's snapshot, which reads its tables into the existing state")
	cmd.Flags().Lookup("snapshot").DefValue = ""
	rebuild := cmd.Flags().Bool("rebuild", false, "delete the job with all of its state, and deploy its definition again")
	yes := cmd.Flags().Bool("yes", false, "confirm --rebuild")
	restart, redeploy := cmd.RunE, s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		r, err := readDefinition(ctx, api, args[0])
		if err != nil {
			return err
		}
		err = s.withProgress("deploying", func() error {
			if *rebuild {
				return r.rebuild(ctx)
			}
			return r.raiseSnapshots(ctx, *snapshots)
		})
		if err == nil {
			err = r.await(ctx, api, false)
		}
		if err != nil {
			return err
		}
		s.warn(r.Warnings...)
		if err := s.show(r.deployed, func(t *table) { deployedRows(t, &r.deployed) }); err != nil {
			return err
		}
		return r.checkOutcome()
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *rebuild && len(*snapshots) > 0:
			return usererr.Usagef("pass either --rebuild or --snapshot, not both")
		case *rebuild && !*yes:
			return usererr.Usagef("--rebuild deletes all state, versions, restore points and records of erasures of %s, and starts every input over; add --yes to confirm", args[0])
		case *rebuild || len(*snapshots) > 0:
			return redeploy(cmd, args)
		}
		return restart(cmd, args)
	}
	return cmd
}

// redeployment deploys a job's stored definition, so it needs no project files.
type redeployment struct {
	deployed
	api        *apiclient.Client
	name, path string
	ifMatch    http.Header
}

func readDefinition(ctx context.Context, api *apiclient.Client, name string) (*redeployment, error) {
	var view jobmanager.JobView
	if err := api.Get(ctx, &view, "v1", "jobs", name); err != nil {
		return nil, err
	}
	name = qualified.Join(qualified.Name(view.Name), view.Namespace)
	r := &redeployment{api: api, name: name, path: apiclient.Path("v1", "jobs", name), ifMatch: http.Header{"If-Match": {view.ETag}}}
	return r, api.Get(ctx, &r.job, "v1", "jobs", name, "definition")
}

func (r *redeployment) raiseSnapshots(ctx context.Context, numbers map[string]int) error {
	for id, n := range numbers {
		i := slices.IndexFunc(r.job.Ingresses, func(in functions.Ingress) bool {
			return in.ID == id && in.Settings != nil && in.Settings.Kind == postgresIngress
		})
		if i < 0 {
			return usererr.Usagef("job %s has no PostgreSQL ingress %q", r.name, id)
		}
		settings := r.job.Ingresses[i].Settings
		if current := settings.Int("snapshot"); n < current {
			return usererr.Usagef("ingress %s already has snapshot %d; pass a higher number", id, current)
		}
		settings.Values["snapshot"] = strconv.Itoa(n)
	}
	return r.api.CallWith(ctx, http.MethodPut, r.path, r.ifMatch, r.job, &r.DeployedView)
}

// checkSources plans new snapshots, because the server does not check an unchanged definition.
func (r *redeployment) checkSources(ctx context.Context) error {
	job := *r.job
	job.Ingresses = slices.Clone(job.Ingresses)
	for i, in := range job.Ingresses {
		if in.Settings != nil && in.Settings.Kind == postgresIngress {
			next := *in.Settings
			next.Values = maps.Clone(next.Values)
			next.Values["snapshot"] = strconv.Itoa(next.Int("snapshot") + 1)
			job.Ingresses[i].Settings = &next
		}
	}
	var plan jobmanager.DeployedView
	if err := r.api.CallWith(ctx, http.MethodPut, r.path+"?dryRun=true", r.ifMatch, &job, &plan); err != nil {
		return err
	}
	for _, note := range plan.Checked { // a deployment only notes a server that it cannot reach
		if cause, _, waits := strings.Cut(note, connector.WillWait); waits {
			return usererr.New(fmt.Sprintf("cannot rebuild %s: %s", r.name, cause), "nothing was deleted; repeat the command when that server is available")
		}
	}
	return nil
}

// rebuild keeps the definition in a file for as long as the server may lack it.
func (r *redeployment) rebuild(ctx context.Context) error {
	if err := r.checkSources(ctx); err != nil {
		return err
	}
	file, err := os.CreateTemp("", "weir-definition-*.json")
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(file).Encode(r.job), file.Close()); err != nil {
		return err
	}
	if err := r.replace(ctx); err != nil {
		return usererr.New(fmt.Sprintf("cannot rebuild %s: %v", r.name, err),
			"if weir jobs still lists it, repeat the command; otherwise run weir deploy, or send "+file.Name()+" with PUT "+r.path)
	}
	return os.Remove(file.Name())
}

func (r *redeployment) replace(ctx context.Context) error {
	if err := r.api.Post(ctx, apiclient.JobAction(r.name, "cancel"), nil, nil); err != nil {
		return err
	}
	if _, err := r.api.WaitForJob(ctx, settleTimeout, r.name, false); err != nil {
		return err
	}
	if err := r.api.CallWith(ctx, http.MethodDelete, r.path, r.ifMatch, nil, nil); err != nil {
		return err
	}
	return r.api.Call(ctx, http.MethodPut, r.path, r.job, &r.DeployedView)
}
