package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// keyErasure is one run of weir state erase.
type keyErasure struct {
	*shell
	request   deploy.EraseRequest
	job, file string
	list      string
	encoding  *recordtext.KeyEncoding
	yes       bool
}

func stateEraseCommand(s *shell) *cobra.Command {
	e := &keyErasure{shell: s}
	cmd := &cobra.Command{
		Use:   "erase NAMESPACE/FUNCTION KEY",
		Short: "Erase everything that a key owns",
		Long: `Removes a key's values, timers, windows, run, pending calls and messages, stored responses, history and
dead letters at one checkpoint. No restore point brings them back. Without --yes, it only shows the plan.
Raise --timeout for large state.`,
		Example: `  weir state erase shop/user ann --yes
  weir state erase --job shop --all-functions ann --purge --yes
  weir state erase shop/user --keys closed-accounts.txt --yes
  weir state erase --job shop --list erasures.json --yes`,
		Args:              e.checkArguments,
		ValidArgsFunction: s.completeFunctions,
		RunE:              s.withAPI(e.run),
	}
	cmd.Flags().StringVar(&e.job, "job", "", "job to change (default: the job that runs the function)")
	cmd.Flags().BoolVar(&e.request.AllFunctions, "all-functions", false, "instead of a function: all functions of --job, including removed ones")
	cmd.Flags().StringVar(&e.file, "keys", "", "instead of KEY: a file with one key per line, or - for standard input")
	cmd.Flags().StringVar(&e.list, "list", "", "instead of a function and keys: a file from weir state erasures, or - for standard input")
	cmd.Flags().BoolVar(&e.request.Purge, "purge", false, "also remove the bytes from restore points and backends, and delete older checkpoints")
	cmd.Flags().BoolVar(&e.yes, "yes", false, "make the change; without it, only show the plan")
	e.encoding = acceptKeys(cmd)
	cmd.PreRunE = nil // KEY has no fixed position
	return cmd
}

func stateErasuresCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:   "erasures JOB",
		Short: "Export the list of erased keys",
		Long: `Prints the hashes of all keys that the job has erased, as JSON. After you restore a backup,
weir state erase --list repeats the erasures that the backup lacks.`,
		Example:           "  weir state erasures shop > erasures.json",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var list jobmanager.ErasureList
			if err := api.Get(ctx, &list, "v1", "jobs", args[0], "erasures"); err != nil {
				return err
			}
			return json.NewEncoder(s.out).Encode(list)
		}),
	}
}

func (e *keyErasure) checkArguments(_ *cobra.Command, args []string) error {
	if e.list != "" {
		if len(args) > 0 || e.request.AllFunctions || e.file != "" || e.job == "" {
			return usererr.Usagef("--list needs --job, and takes no function or keys")
		}
		return nil
	}
	want := 2
	if e.request.AllFunctions {
		want--
	}
	if e.file != "" {
		want--
	}
	if len(args) != want {
		return usererr.Usagef("pass either NAMESPACE/FUNCTION or --all-functions, and either KEY or --keys")
	}
	if e.request.AllFunctions && e.job == "" {
		return usererr.Usagef("--all-functions needs --job")
	}
	return nil
}

func (e *keyErasure) run(ctx context.Context, api *apiclient.Client, args []string) error {
	if err := e.readKeys(ctx, args); err != nil {
		return err
	}
	if !e.request.AllFunctions && e.list == "" {
		function, err := functions.ParseTypeName(args[0])
		if err != nil {
			return usererr.Usagef("%v", err)
		}
		e.request.Function = function.String()
		if e.job, err = api.JobOf(ctx, e.job, function); err != nil {
			return err
		}
	}
	body, err := json.Marshal(e.request)
	if err != nil {
		return err
	}
	user, _ := e.env().Lookup("USER")
	header := http.Header{"Content-Type": {"application/json"}, "From": {user}}
	path := apiclient.Path("v1", "jobs", e.job, "erasures") + apiclient.Query("dryRun", strconv.FormatBool(!e.yes))
	var result jobmanager.ErasedKeys
	err = e.withProgress("searching the state of "+e.job, func() error {
		return api.Do(ctx, http.MethodPost, path, header, bytes.NewReader(body), &result)
	})
	if err != nil {
		return err
	}
	return e.show(result, func(t *table) { e.rows(t, &result) })
}

func (e *keyErasure) readKeys(ctx context.Context, args []string) (err error) {
	var content []byte
	switch file := cmp.Or(e.file, e.list); file {
	case "":
		key, err := e.encoding.Decode(args[len(args)-1])
		if err != nil {
			return usererr.Usagef("KEY: %v", err)
		}
		return e.setKeys("KEY", key)
	case "-":
		content, err = e.argument(ctx, file)
	default:
		content, err = os.ReadFile(e.env().Abs(file))
	}
	if err != nil {
		return err
	}
	if e.list != "" {
		e.request.List = new(jobmanager.ErasureList)
		if err := json.Unmarshal(recordtext.WithoutBOM(content), e.request.List); err != nil {
			return usererr.Usagef("--list %s is not the output of weir state erasures: %v; nothing was erased", e.list, err)
		}
		return nil
	}
	keys, err := e.encoding.ReadKeys(bytes.NewReader(content))
	if err != nil {
		return usererr.Usagef("--keys %s: %v; nothing was erased", e.file, err)
	}
	return e.setKeys("--keys "+e.file, keys...)
}

func (e *keyErasure) setKeys(where string, keys ...string) error {
	if len(keys) == 0 {
		return usererr.Usagef("%s has no keys; nothing was erased", where)
	}
	for _, key := range keys {
		if key == "" {
			return usererr.Usagef("%s: a key cannot be empty; nothing was erased", where)
		}
		e.request.KeyBytes = append(e.request.KeyBytes, []byte(key))
	}
	return nil
}

func (e *keyErasure) rows(t *table, r *jobmanager.ErasedKeys) {
	if r.Keys == 0 {
		t.row("the job already has every erasure of the list; nothing was changed")
		return
	}
	keys := plural(r.Keys, "key")
	head, outcome := "REMOVED", fmt.Sprintf("erased %s at checkpoint %d", keys, r.Checkpoint)
	if !e.yes {
		head, outcome = "WOULD REMOVE", "nothing was changed; add --yes to erase "+keys+" permanently"
	}
	if r.Purged {
		outcome += ", purged the restore points, and deleted all older checkpoints"
	} else if e.request.Purge {
		outcome += ", and delete all older checkpoints"
	}
	t.row(head, "COUNT")
	for _, kind := range slices.Sorted(maps.Keys(r.Removed)) {
		t.row(kind, count(r.Removed[kind]))
	}
	if len(r.Removed) == 0 {
		t.row("(nothing in the current state)", 0)
	}
	t.row()
	t.row("MAY REMAIN IN", "NOTE")
	for _, c := range r.Remaining {
		t.row(strings.TrimSpace(c.Kind+" "+c.Name), c.Advice)
	}
	t.row()
	t.row(outcome)
	if len(r.FirstNotFound) > 0 {
		t.row(describeMissingKeys(r))
	}
}

func describeMissingKeys(r *jobmanager.ErasedKeys) string {
	var names []string
	for _, k := range r.FirstNotFound {
		names = append(names, recordtext.FormatKey(cmp.Or(string(k.KeyBytes), k.Key)))
	}
	if r.NotFound > len(names) {
		names = append(names, "...")
	}
	return fmt.Sprintf("found no data for %v of %s: %s", count(r.NotFound), plural(r.Keys, "key"), strings.Join(names, ", "))
}
