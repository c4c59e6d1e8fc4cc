package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// keyReplacement is what weir state import and weir state restore share.
type keyReplacement struct {
	*shell
	route, verb string
	shown       int // number of differences to print

	job        string
	yes        bool
	unreadable bool
	function   functions.TypeName
	client     *apiclient.Client
}

// command makes cmd call do with the arguments after the function. The duration depends on the
// amount of state, so only an explicit --timeout limits it.
func (r *keyReplacement) command(cmd *cobra.Command, do func(context.Context, []string) (jobmanager.KeyChanges, error)) *cobra.Command {
	cmd.Flags().StringVar(&r.job, "job", "", "job to query (default: the job that runs the function)")
	cmd.Flags().BoolVar(&r.yes, "yes", false, "make the change; without it, only show the difference")
	allowUnreadableFlag(cmd, &r.unreadable)
	cmd.RunE = r.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) (err error) {
		if r.function, err = functions.ParseTypeName(args[0]); err != nil {
			return usererr.Usagef("%v", err)
		}
		if r.job, err = api.JobOf(ctx, r.job, r.function); err != nil {
			return err
		}
		r.client = api
		changes, err := do(withoutDefaultTimeout(ctx, cmd), args[1:])
		if err != nil {
			return err
		}
		r.warn(changes.Warnings...)
		return r.show(changes, func(t *table) { r.rows(t, &changes) })
	})
	return cmd
}

func allowUnreadableFlag(cmd *cobra.Command, allow *bool) {
	cmd.Flags().BoolVar(allow, "allow-unreadable", false, "store values that the running code cannot decode, or would partly erase")
}

func (r *keyReplacement) send(ctx context.Context, query url.Values, contentType string, body io.Reader) (changes jobmanager.KeyChanges, err error) {
	query.Set("dryRun", strconv.FormatBool(!r.yes))
	if r.unreadable {
		query.Set("allowUnreadable", "true")
	}
	path := apiclient.Path("v1", "jobs", r.job, r.route, r.function.Namespace, r.function.Name)
	var received struct {
		jobmanager.KeyChanges
		Differences []receivedDiff `json:"differences"`
	}
	err = r.client.Do(ctx, http.MethodPost, path+"?"+query.Encode(), r.editHeader(contentType), body, &received)
	changes = received.KeyChanges
	changes.Differences = make([]jobmanager.ValueDiff, len(received.Differences))
	for i, d := range received.Differences {
		changes.Differences[i] = d.ValueDiff
	}
	return changes, err
}

func (r *keyReplacement) rows(t *table, c *jobmanager.KeyChanges) {
	if c.Source != 0 {
		t.row("from", fmt.Sprintf("checkpoint %d, %s", c.Source, c.SourceTime.UTC().Format(time.RFC3339)))
	}
	t.row("values", fmt.Sprintf("%s added, %s changed, %s removed, %s unchanged", count(c.Added), count(c.Changed), count(c.Removed), count(c.Same)))
	shown := c.Differences[:min(len(c.Differences), r.shown)]
	for _, d := range shown {
		t.row("", strings.TrimPrefix(diffText(&d), d.Function+"  "))
	}
	if more := c.Added + c.Changed + c.Removed - int64(len(shown)); more > 0 {
		t.row("", "and "+count(more)+" more")
	}
	if last := c.LastRow; last != nil && c.Checkpoint == 0 {
		t.row("last row", fmt.Sprintf("line %d: %s", last.Line, printable(last.Text)))
	}
	for _, k := range c.Kept {
		text := k.Kind + ": " + count(k.Now)
		if c.Source != 0 {
			text += fmt.Sprintf(" (%s at that point)", count(k.Then))
		}
		t.row("keeps", text)
	}
	for _, note := range c.Notes {
		t.row("note", note)
	}
	keys := plural(c.Keys, "key") + " of " + c.Function
	switch {
	case c.Checkpoint != 0:
		t.row(r.verb, fmt.Sprintf("%s in checkpoint %d", keys, c.Checkpoint))
	case c.Keys == 0:
		t.row("checked", keys+"; nothing was changed")
	default:
		t.row("checked", keys+"; nothing was changed; add --yes to apply this")
	}
	if c.Undo != 0 {
		t.row("undo", fmt.Sprintf("restore point %d has the previous state; use weir state restore with --at %[1]d", c.Undo))
	}
}
