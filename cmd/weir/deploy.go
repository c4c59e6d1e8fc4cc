package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// settleTimeout is how long a deployed job may take to run or to say what it waits for.
const settleTimeout = 30 * time.Second

// restDocs tells what to do about a job that does not run.
const restDocs = "docs/reference/errors.md#why-a-job-does-not-run"

// deployed is the answer of weir deploy.
type deployed struct {
	jobmanager.DeployedView
	Modules []deploy.Uploaded `json:"modules"`
	Waiting string            `json:"waiting,omitempty"`
	State   string            `json:"state,omitempty"` // of a job that neither runs nor waits
	Error   string            `json:"error,omitempty"`

	job *functions.Job
}

// deployOptions holds the flags of weir deploy that change its request.
type deployOptions struct {
	jobmanager.DeployOptions
	module, ifMatch string
	commit          string // see gitCommit
	dirty           bool
}

func (o *deployOptions) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "validate the job without deploying it")
	cmd.Flags().StringVar(&o.module, "module", "", "replace only this module's code; the job keeps its other modules and all settings")
	cmd.Flags().StringVar(&o.ifMatch, "if-match", "", "deploy only if the job has this ETag, from the JSON of weir jobs JOB or of a dry run")
	cmd.Flags().StringVar(&o.Savepoint, "savepoint", "", "savepoint to start a new job from")
	cmd.Flags().BoolVar(&o.CheckAll, "check-all", false, "check every value of a large job for losses, not a sample; it may need a longer --timeout")
	moveFlags(cmd, &o.Move)
	cmd.Flags().BoolVar(&o.Move.OldClusterGone, "old-cluster-gone", false, "with --move-to, publish pending output on the new cluster, where it can appear twice")
	cmd.Flags().BoolVar(&o.Move.AcceptRepeats, "accept-repeats", false, "with --move-to, send the service calls of records that may be read again, instead of holding them")
	lossFlag(cmd, &o.AllowNonRestoredState)
	incompatibleWorkflowsFlag(cmd, &o.AllowIncompatibleWorkflows)
}

func (o *deployOptions) check(cmd *cobra.Command, noConfig, shadow bool) error {
	switch given := cmd.Flags().Changed; {
	case given("module") && o.module == "" || given("if-match") && o.ifMatch == "": // such as an unset variable
		return usererr.Usagef("--module and --if-match need a value")
	case o.Move != offsetplan.Move{} && (shadow || o.module != ""):
		return usererr.Usagef("a move cannot be combined with --shadow or --module")
	case shadow && *o != deployOptions{}:
		return usererr.Usagef("--shadow cannot be combined with --dry-run, --check-all, --module, --if-match, --savepoint or an --allow flag")
	case o.module != "" && (noConfig || o.Savepoint != ""):
		return usererr.Usagef("--module cannot be combined with --no-config or --savepoint")
	}
	return nil
}

// header returns the headers of the request. A shell may have removed the quotes of the ETag.
func (o *deployOptions) header() http.Header {
	switch {
	case o.ifMatch == "":
		return nil
	case o.ifMatch == "*" || strings.Contains(o.ifMatch, `"`):
		return http.Header{"If-Match": {o.ifMatch}}
	}
	return http.Header{"If-Match": {`"` + o.ifMatch + `"`}}
}

func deployCommand(s *shell) *cobra.Command {
	var file string
	var noConfig, shadow bool
	var options deployOptions
	cmd := &cobra.Command{
		Use:   "deploy [PATH]",
		Short: "Build and deploy a job, or upgrade it",
		Long: `PATH is a module.yaml, a .wasm file, or a folder with a module.yaml, a module.yml or source code for
weir build (default: the current folder). A .wasm file is not rebuilt, and uses the module.yaml next
to it if that lists the file.

The job is validated before anything changes. A running job switches to the new version at a
checkpoint and keeps its state.`,
		Example: `  weir deploy
  weir deploy counter.wasm --dry-run
  weir deploy --module billing
  weir deploy --savepoint before-the-sale
  weir deploy --move-to MkU3OEVBNTcwNTJENDM2Qg --start-from group --dry-run`,
		Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := deployPath(s, args, file, noConfig)
			if err := cmp.Or(err, options.check(cmd, noConfig, shadow)); err != nil {
				return err
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			api, err := s.api()
			if err != nil {
				return err
			}
			plan, err := interruptible(ctx, func() (*project.Plan, error) {
				switch {
				case options.module != "":
					return project.LoadModule(s.env(), path, options.module)
				case noConfig:
					return project.LoadWithoutDocument(s.env(), path)
				}
				return planDeployment(ctx, s, api, path)
			})
			if err != nil {
				return err
			}
			s.warn(plan.Warnings...)
			if !plan.Prebuilt() {
				options.commit, options.dirty = gitCommit(ctx, path) // before the build adds files
			}
			if _, err := s.buildPlan(ctx, "compiling", plan); err != nil {
				return err
			}
			if shadow {
				return deployShadow(ctx, s, api, plan)
			}
			var d deployed
			err = s.withProgress("deploying", func() error { d, err = deployPlan(ctx, api, plan, &options, false); return err })
			if err != nil {
				return err
			}
			s.warn(d.Warnings...)
			if err := s.show(d, func(t *table) { deployedRows(t, &d) }); err != nil {
				return err
			}
			return d.checkOutcome()
		},
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "the module.yaml to deploy, instead of PATH")
	cmd.Flags().BoolVar(&noConfig, "no-config", false, "deploy a .wasm file without the module.yaml next to it")
	cmd.Flags().BoolVar(&shadow, "shadow", false, "run the version next to the live one, without output; see weir shadow")
	options.register(cmd)
	return cmd
}

// deployPath returns the file or folder that weir deploy was given.
func deployPath(s *shell, args []string, file string, noConfig bool) (string, error) {
	path := s.dir
	switch {
	case len(args) == 1 && file != "":
		return "", usererr.Usagef("pass either PATH or --file, not both")
	case len(args) == 1 && ociref.Is(args[0]):
		return "", usererr.Usagef("PATH must be local; write the oci:// reference as a module's file in module.yaml")
	case len(args) == 1:
		path = s.env().Abs(args[0])
	case file != "":
		path = s.env().Abs(file)
	}
	if noConfig && !project.IsModule(path) {
		return "", usererr.Usagef("--no-config requires a .wasm file")
	}
	return path, nil
}

// uploadPlan uploads the modules and binds the job to them.
func uploadPlan(ctx context.Context, api *apiclient.Client, p *project.Plan) (deployed, error) {
	var d deployed
	var digests []string
	var descriptions []*functions.Description
	for i := range p.Modules {
		uploaded, err := upload(ctx, api, &p.Modules[i])
		if err != nil {
			return d, err
		}
		d.Modules = append(d.Modules, uploaded)
		digests = append(digests, uploaded.Digest)
		descriptions = append(descriptions, uploaded.Description)
	}
	job, err := p.Bind(digests, descriptions, functions.EmbeddedCluster)
	d.job = job
	return d, err
}

// deployPlan uploads the modules, validates the job with a dry run, deploys it and waits for it to
// start.
func deployPlan(ctx context.Context, api *apiclient.Client, p *project.Plan, options *deployOptions, stopOnError bool) (deployed, error) {
	query := url.Values{}
	options.Move.AddTo(query)
	if options.Savepoint != "" {
		query.Set("savepoint", options.Savepoint)
	}
	if options.AllowNonRestoredState {
		query.Set("allowNonRestoredState", "true")
	}
	if options.AllowIncompatibleWorkflows {
		query.Set("allowIncompatibleWorkflows", "true")
	}
	if options.CheckAll {
		query.Set("checkAll", "true")
	}
	if options.commit != "" {
		query.Set("commit", options.commit)
		query.Set("dirty", strconv.FormatBool(options.dirty))
	}
	if options.module != "" {
		return replaceModule(ctx, api, p, options, query)
	}
	d, err := uploadPlan(ctx, api, p)
	if err != nil {
		return d, err
	}
	job := d.job
	put := func() error {
		err := api.CallWith(ctx, http.MethodPut, apiclient.Path("v1", "jobs", job.Name)+"?"+query.Encode(), options.header(), job, &d.DeployedView)
		if err != nil {
			return placed(job, tooOldToPull(p, err))
		}
		return d.describePulled(ctx, api, p)
	}
	// The deployment repeats every check, and checking all runs or values is too slow to do twice.
	// A tag could move between the two requests.
	if options.DryRun || len(jobmanager.WorkflowTypes(job)) == 0 && !options.CheckAll && !p.Pulls() {
		query.Set("dryRun", "true")
		if err := put(); err != nil || options.DryRun {
			return d, err
		}
		query.Del("dryRun")
	}
	if err := put(); err != nil {
		return d, err
	}
	err = d.await(ctx, api, stopOnError)
	return d, err
}

// replaceModule is deployPlan for the only module of a plan.
func replaceModule(ctx context.Context, api *apiclient.Client, p *project.Plan, options *deployOptions, query url.Values) (deployed, error) {
	module, err := upload(ctx, api, &p.Modules[0])
	d := deployed{Modules: []deploy.Uploaded{module}, job: p.Job}
	if err != nil {
		return d, err
	}
	query.Set("digest", module.Digest)
	if p.Pulls() {
		query.Set("reference", p.Modules[0].File)
		d.Modules = nil
	}
	query.Set("dryRun", strconv.FormatBool(options.DryRun))
	path := apiclient.Path("v1", "jobs", qualified.Join(p.Job.Name, p.Job.Namespace), "modules", options.module)
	if err := api.Do(ctx, http.MethodPut, path+"?"+query.Encode(), options.header(), nil, &d.DeployedView); err != nil || options.DryRun {
		return d, tooOldToPull(p, err)
	}
	err = d.await(ctx, api, false)
	return d, err
}

// await waits for the deployed version to start, and records its state.
func (d *deployed) await(ctx context.Context, api *apiclient.Client, stopOnError bool) error {
	view, err := api.WaitForJob(ctx, settleTimeout, d.Job, stopOnError)
	if err != nil {
		return err
	}
	d.Waiting = view.Waiting
	if d.Waiting == "" && view.State != jobmanager.Running {
		d.State, d.Error = string(view.State), view.Error
	}
	return nil
}

// placed adds to a refusal because of a topic where module.yaml names that topic: the server has not seen the file.
func placed(job *functions.Job, err error) error {
	var p *router.Problem
	if !errors.As(err, &p) || p.Type != "unknown-topic" {
		return err
	}
	missing := p.Subject
	if missing == "" { // servers up to 0.5.0 name the topic only in the detail
		if n, _ := fmt.Sscanf(p.Detail, "topic %q", &missing); n == 0 {
			return err
		}
	}
	for i := range job.Ingresses {
		for t := range job.Ingresses[i].Topics {
			if topic := &job.Ingresses[i].Topics[t]; job.Ingresses[i].Kafka() && topic.Create == 0 && topic.Topic == missing {
				return at(job.Place(fmt.Sprintf("ingresses[%d].topics[%d].topic", i, t)), p)
			}
		}
	}
	for i := range job.Egresses {
		if e := &job.Egresses[i]; e.Cluster.Kafka() && e.Create == 0 && !e.AnyTopic && slices.Contains(e.Topics, missing) {
			return at(job.Place(fmt.Sprintf("egresses[%d]", i)), p)
		}
	}
	return err
}

func at(place string, p *router.Problem) error {
	if place == "" {
		return p
	}
	what, todo, _ := strings.Cut(p.Detail, "; ")
	f := &usererr.Error{Code: usererr.ExitFailed, Message: place + ": " + what}
	if todo != "" {
		f.Hints = append(f.Hints, todo)
	}
	return f
}

// upload reads a module file and uploads it, unless module.yaml has its digest.
func upload(ctx context.Context, api *apiclient.Client, m *project.Module) (uploaded deploy.Uploaded, err error) {
	if m.Pulled() { // see describePulled
		return deploy.Uploaded{Digest: m.Digest}, nil
	}
	if m.Digest != "" {
		err = api.Get(ctx, &uploaded, "v1", "modules", m.Digest)
		return uploaded, err
	}
	module, err := m.Read()
	if err != nil {
		return deploy.Uploaded{}, err
	}
	uploaded, err = api.Upload(ctx, module)
	if p, ok := errors.AsType[*router.Problem](err); ok {
		p.Title = m.Name() + ": " + p.Title
	}
	return uploaded, err
}

// checkOutcome is an error when the version neither runs, nor has finished, nor waits.
func (d *deployed) checkOutcome() error {
	if d.State == "" {
		return nil
	}
	return checkOutcome("run", &jobmanager.JobView{Name: d.Job, State: jobmanager.JobState(d.State), Error: d.Error})
}

func deployedRows(t *table, d *deployed) {
	if d.job != nil {
		for _, e := range d.job.Endpoints() {
			t.row("endpoint", e.Functions.String()+"  "+endpointurl.Template(e.URL))
		}
	}
	planRows(t, d.plan())
	switch {
	case d.DryRun:
		t.row("dry run", fmt.Sprintf("%s would become version %d; nothing was changed", d.Job, d.Version))
	case d.Unchanged:
		t.row("unchanged", fmt.Sprintf("%s version %d is already deployed", d.Job, d.Version))
	case d.Waiting != "":
		t.row("deployed", runningText(&d.DeployedView))
		t.row("waiting for", d.Waiting)
	case d.State != "":
		t.row("deployed", runningText(&d.DeployedView))
		t.row(d.State, d.Error)
		if d.Error != "" {
			t.row("see", see(restDocs))
		}
	default:
		t.row("running", runningText(&d.DeployedView))
	}
	for _, change := range d.remarks() {
		t.row(change[0], change[1])
	}
}

// plan returns the deployment's plan. A server of an older release reports only checks and removed states.
func (d *deployed) plan() *deployplan.Plan {
	if d.DeploymentPlan != nil {
		p := *d.DeploymentPlan
		p.Checked = d.Checked // includes the API's notes about the job's name
		return &p
	}
	p := &deployplan.Plan{Checked: d.Checked}
	for _, s := range d.Dropped {
		p.Changes = append(p.Changes, deployplan.Change{Action: deployplan.Removed, Kind: "state", Name: s.Function.String() + " " + s.State})
	}
	return p
}

// remarks returns labelled rows for the topics that are read again, and for the modules' notes.
func (d *deployed) remarks() (rows [][2]string) {
	for _, r := range d.Reread {
		rows = append(rows, restartRow(r.Ingress, r.Topic, r.Start))
	}
	for _, m := range d.Modules {
		for _, note := range m.Description.Notes {
			rows = append(rows, [2]string{"note", note})
		}
	}
	return rows
}

func runningText(d *jobmanager.DeployedView) string {
	if d.Previous == 0 {
		return fmt.Sprintf("%s version %d", d.Job, d.Version)
	}
	how := "no restart"
	if d.Restarted {
		how = "restarted"
	}
	return fmt.Sprintf("%s version %d (was %d), switched at checkpoint %s, %s", d.Job, d.Version, d.Previous, count(d.Checkpoint), how)
}

// shortDigest is enough of a digest to tell modules apart.
func shortDigest(digest string) string {
	const shown = len("sha256:") + 8
	return digest[:min(shown, len(digest))] + "…"
}

// restartRow describes a topic that the job has read before, and for which an ingress has no offsets.
func restartRow(ingress, topic, start string) [2]string {
	if start == "latest" || start == "group-offsets" {
		return [2]string{"skipped", fmt.Sprintf("ingress %s has no offsets for topic %s and starts at %s, so records before that position are not read again; "+
			"to read them, give it a new id, ignoreOffsetsOf and the startupPosition earliest or date", ingress, topic, start)}
	}
	return [2]string{"replay", fmt.Sprintf("topic %s is read again from %s, because ingress %s has no offsets for it", topic, start, ingress)}
}
