package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/cmd/weir/internal/project"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/cronio"
)

// listedRuns is the number of runs after which a listing ends. A harness then asks for the next ones.
const listedRuns = 1000

// testInput is a route of a topic, or a run of a schedule. Projects keep their copy of the SDK, so
// its JSON must stay compatible.
type testInput struct {
	Topic     string   `json:"topic"` // or the schedule's ID
	ValueType string   `json:"valueType"`
	Steps     []string `json:"steps"`
	Targets   []string `json:"targets"` // with their handlers

	Time        int64  `json:"time,omitempty"` // Unix milliseconds
	Key         string `json:"key,omitempty"`
	WorkflowKey string `json:"workflowKey,omitempty"` // replaces Key if the target is a workflow
	Value       string `json:"value,omitempty"`
}

// testInputsCommand serves the SDKs' test harnesses, so that they need no parser for YAML, patterns or
// cron expressions, and cannot disagree with a server about them.
func testInputsCommand(s *shell) *cobra.Command {
	var topic string
	var after int64
	cmd := &cobra.Command{
		Use:     "test-inputs FILE",
		Short:   "Print the routes of a topic in module.yaml, or the next runs of its schedules",
		Example: "  weir test-inputs module.yaml --topic clicks",
		Hidden:  true,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			plan, err := project.Load(s.env(), s.env().Abs(args[0]))
			if err != nil {
				return err
			}
			if plan.Job == nil {
				return fmt.Errorf("%s is not a %s", args[0], project.DocumentName)
			}
			inputs := topicRoutes(plan.Job, topic)
			if cmd.Flags().Changed("after") {
				inputs, err = scheduledRuns(plan.Job, time.UnixMilli(after))
			}
			return cmp.Or(err, json.NewEncoder(cmd.OutOrStdout()).Encode(inputs))
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "a topic, a stream, or the ID of another ingress")
	cmd.Flags().Int64Var(&after, "after", 0, "list runs after this time, in Unix milliseconds")
	return cmd
}

// topicRoutes returns a route for each ingress that reads a topic. A name takes precedence over patterns.
func topicRoutes(job *functions.Job, topic string) []testInput {
	routes := []testInput{}
	for i := range job.Ingresses {
		topics := job.Ingresses[i].Topics
		at := slices.IndexFunc(topics, func(t functions.IngressTopic) bool { return t.Pattern == "" && t.Topic == topic })
		if at < 0 {
			at = slices.IndexFunc(topics, func(t functions.IngressTopic) bool {
				matches, _ := regexp.MatchString("^(?:"+t.Pattern+")$", topic) // the parser has checked it
				return t.Pattern != "" && matches
			})
		}
		if at >= 0 {
			t := &topics[at]
			routes = append(routes, testInput{Topic: topic, ValueType: t.ValueType, Steps: receivers(t.Steps, nil), Targets: receivers(t.Targets, t.Handlers)})
		}
	}
	return routes
}

func receivers(types []functions.TypeName, handlers map[string]string) []string {
	names := []string{}
	for _, t := range types {
		names = append(names, strings.TrimSuffix(t.String()+"#"+handlers[t.String()], "#"))
	}
	return names
}

// scheduledRuns returns the runs after a time in order, without jitter. It includes all runs that are
// due at the time of the last one.
func scheduledRuns(job *functions.Job, after time.Time) ([]testInput, error) {
	runs := []testInput{}
	for _, s := range job.Schedules {
		table, err := functions.ParseTimetable(s.Schedule, s.TimeZone)
		if err != nil {
			return nil, err
		}
		targets := receivers([]functions.TypeName{s.Target}, map[string]string{s.Target.String(): s.Handler})
		for n, at := 0, table.Next(after); n < listedRuns && !at.IsZero(); n, at = n+1, table.Next(at) {
			value, _ := json.Marshal(cronio.Run{Schedule: s.ID, Time: at}) // empty only after the year 9999
			runs = append(runs, testInput{
				Topic: s.ID, ValueType: s.ValueType, Steps: []string{}, Targets: targets, Time: at.UnixMilli(),
				Key: s.Key, WorkflowKey: s.Key + "-" + at.UTC().Format(time.RFC3339Nano), Value: cmp.Or(s.Value, string(value)),
			})
		}
	}
	slices.SortStableFunc(runs, func(a, b testInput) int { return cmp.Compare(a.Time, b.Time) })
	if len(runs) > listedRuns {
		last := runs[listedRuns-1].Time
		runs = slices.DeleteFunc(runs, func(r testInput) bool { return r.Time > last })
	}
	return runs, nil
}
