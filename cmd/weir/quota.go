package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// limited is something that a quota limits.
type limited struct {
	flag, name, help string
	bytes            bool
	of               func(*functions.Quota) *int64
}

func allLimited() []limited {
	return []limited{
		{"slots", "slots", "maximum tasks of active jobs", false, func(q *functions.Quota) *int64 { return &q.Slots }},
		{"functions", "functions", "maximum function types", false, func(q *functions.Quota) *int64 { return &q.Functions }},
		{"modules", "modules", "maximum modules", false, func(q *functions.Quota) *int64 { return &q.Modules }},
		{"memory", "memory", "maximum sum of module memory limits over all slots, such as 1GiB", true, func(q *functions.Quota) *int64 { return &q.Memory }},
		{"state", "state", "maximum live bytes of keyed state and pending messages in memory, such as 10GiB", true, func(q *functions.Quota) *int64 { return &q.State }},
		{"fuel", "fuel/s", "maximum fuel per second; a busy core uses about 4000000000", false, func(q *functions.Quota) *int64 { return &q.Fuel }},
		{"ingress", "ingress/s", "maximum input bytes per second, such as 20MB", true, func(q *functions.Quota) *int64 { return &q.In }},
		{"egress", "egress/s", "maximum output bytes per second, such as 20MB", true, func(q *functions.Quota) *int64 { return &q.Out }},
		{"subscriptions", "subscriptions", "maximum open subscriptions to read-only handlers", false, func(q *functions.Quota) *int64 { return &q.Subscriptions }},
		{"storage", "storage", "maximum stored data of all kinds, such as 50GiB", true, func(q *functions.Quota) *int64 { return &q.Storage }},
	}
}

// show is an amount for people.
func (l *limited) show(q *functions.Quota) string {
	if l.bytes {
		return size(*l.of(q))
	}
	return count(*l.of(q))
}

// share is what is used, and how much may be.
func (l *limited) share(v *jobmanager.QuotaView, between string) string {
	if *l.of(&v.Limits) == 0 {
		return l.show(&v.Used)
	}
	return l.show(&v.Used) + between + l.show(&v.Limits)
}

func quotaCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quota [NAMESPACE]",
		Short: "Show the resource usage and quotas of namespaces",
		Example: `  weir quota
  weir quota set ads --slots 4 --state 10GiB`,
		Args:              arguments(0, 1),
		ValidArgsFunction: s.completeNamespaces,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if api.Namespace != "" {
				args = []string{api.Namespace}
			}
			if len(args) == 1 {
				var one jobmanager.QuotaView
				if err := api.Get(ctx, &one, "v1", "quotas", args[0]); err != nil {
					return err
				}
				return s.show(one, func(t *table) { quotaRows(t, &one) })
			}
			var all []jobmanager.QuotaView
			if err := api.Get(ctx, &all, "v1", "quotas"); err != nil {
				return err
			}
			return s.show(all, func(t *table) { quotaTable(t, all) })
		}),
	}
	cmd.AddCommand(quotaSetCommand(s))
	return cmd
}

func quotaTable(t *table, all []jobmanager.QuotaView) {
	heads := []any{"NAMESPACE"}
	for _, l := range allLimited() {
		heads = append(heads, strings.ToUpper(l.name))
	}
	t.row(append(heads, "MODULE FILES", "THROTTLED BY")...)
	for i := range all {
		cells := []any{all[i].Namespace}
		for _, l := range allLimited() {
			cells = append(cells, l.share(&all[i], " / "))
		}
		t.row(append(cells, size(all[i].ModuleFiles), strings.Join(all[i].Held, ", "))...)
	}
}

// shownParts limits the rows of stored data, because a namespace can have thousands of jobs.
const shownParts = 10

func quotaRows(t *table, v *jobmanager.QuotaView) {
	t.row("namespace", v.Namespace)
	for _, l := range allLimited() {
		t.row(l.name, l.share(v, " of "))
	}
	for i, part := range v.Stored {
		if i == shownParts {
			t.row("", fmt.Sprintf("  and %d smaller parts; see --output json", len(v.Stored)-i))
			break
		}
		if part.Job != "" {
			part.Kind += " of job " + part.Job
		}
		t.row("", "  "+size(part.Bytes)+" "+part.Kind)
	}
	if v.ModuleFiles > 0 {
		t.row("module files", size(v.ModuleFiles)+" of uploads and compiled code, including earlier versions")
	}
	if len(v.Held) > 0 {
		t.row("throttled by", strings.Join(v.Held, ", "))
	}
	if u := v.Totals; u != nil && u.Invocations+u.Requests+u.BytesIn > 0 {
		t.row("totals", fmt.Sprintf("%s invocations, %s requests, %.0f fuel, %s in, %s out",
			count(u.Invocations), count(u.Requests), u.Fuel, size(u.BytesIn), size(u.BytesOut)))
	}
}

// limitFlag is a flag that changes one limit.
type limitFlag struct {
	limited
	changes *[]func(*functions.Quota)
}

func (f *limitFlag) String() string { return "" }

func (f *limitFlag) Type() string {
	if f.bytes {
		return "size"
	}
	return "number"
}

func (f *limitFlag) Set(text string) error {
	limit, err := strconv.ParseInt(text, 10, 64)
	if f.bytes {
		limit, err = functions.ParseSize(text)
	}
	if err != nil {
		return fmt.Errorf("%q is not a %s", text, f.Type())
	}
	*f.changes = append(*f.changes, func(q *functions.Quota) { *f.of(q) = limit })
	return nil
}

func quotaSetCommand(s *shell) *cobra.Command {
	var changes []func(*functions.Quota)
	cmd := &cobra.Command{
		Use:   "set NAMESPACE",
		Short: "Set the quota of a namespace",
		Long: `Changes only the given limits; 0 removes a limit. Running jobs are not stopped. Jobs over a rate
limit are throttled, and deployments that need too many slots, functions, modules or memory are
rejected.`,
		Example:           "  weir quota set ads --slots 4 --state 10GiB",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeNamespaces,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if len(changes) == 0 {
				return usererr.Usagef("pass at least one limit, such as --slots 4")
			}
			var v jobmanager.QuotaView
			if err := api.Get(ctx, &v, "v1", "quotas", args[0]); err != nil {
				return err
			}
			for _, change := range changes {
				change(&v.Limits)
			}
			limits := v.Limits
			v = jobmanager.QuotaView{} // what is absent from the answer is 0
			if err := api.Call(ctx, http.MethodPut, apiclient.Path("v1", "quotas", args[0]), limits, &v); err != nil {
				return err
			}
			return s.show(v, func(t *table) { quotaRows(t, &v) })
		}),
	}
	for _, l := range allLimited() {
		cmd.Flags().Var(&limitFlag{l, &changes}, l.flag, l.help)
	}
	return cmd
}
