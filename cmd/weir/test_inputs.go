package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/yamlfile"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/router/format"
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

	// Decoded is set if the route depends on the record, so a harness must ask again for each one.
	Decoded *decodedRecord `json:"decoded,omitempty"`

	Time        int64  `json:"time,omitempty"` // Unix milliseconds
	Key         string `json:"key,omitempty"`
	WorkflowKey string `json:"workflowKey,omitempty"` // replaces Key if the target is a workflow
	Value       string `json:"value,omitempty"`
}

// decodedRecord is the result of a topic's expressions.
type decodedRecord struct {
	Key      []int  `json:"key"` // bytes, as numbers because the Rust SDK has no base64
	Time     int64  `json:"time"`
	Filtered bool   `json:"filtered"`
	Invalid  string `json:"invalid"` // the cause
}

// testJob is what a job provides to its functions. Its JSON must stay compatible, like that of testInput.
type testJob struct {
	Config map[string]string `json:"config"` // without secrets, and without references that are not set
	// Egresses and Services are null if an ID is a reference that is not set, so that any ID may be right.
	Egresses []string `json:"egresses"`
	Services []string `json:"services"`
	// PostOnly is set if handlers without a name refuse PUT, PATCH and DELETE.
	PostOnly bool `json:"postOnly,omitempty"`
	// Described says for the functions of each endpoint, such as shop/*, whether it has describe.
	Described map[string]bool `json:"described,omitempty"`
}

func describeForTest(job *functions.Job) testJob {
	described := map[string]bool{}
	for _, e := range job.Endpoints() {
		described[e.Functions.String()] = e.Describe != "" || e.Described()
	}
	return testJob{
		Described: described,
		Config:    job.Config,
		Egresses:  knownIDs(job.Egresses, func(e functions.Egress) string { return e.ID }),
		Services:  knownIDs(job.Services, func(s functions.Service) string { return s.ID }),
		PostOnly:  !rules.AllMethods.In(job) && !job.HTTP.Restricted() && len(job.HTTP.CORS.Origins) == 0,
	}
}

func knownIDs[T any](parts []T, id func(T) string) []string {
	ids := []string{}
	for _, part := range parts {
		if id(part) == "" {
			return nil
		}
		ids = append(ids, id(part))
	}
	return ids
}

// testInputsCommand serves the SDKs' test harnesses, so that they need no parser for YAML, patterns or
// expressions, and cannot disagree with a server about them.
func testInputsCommand(s *shell) *cobra.Command {
	var topic string
	var after int64
	var describe bool
	cmd := &cobra.Command{
		Use:     "test-inputs FILE",
		Short:   "Print the routes of a topic in module.yaml, or the next runs of its schedules",
		Example: "  weir test-inputs module.yaml --topic clicks <record.json",
		Hidden:  true,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := parseForTest(s.env(), s.env().Abs(args[0]))
			if err != nil {
				return err
			}
			if describe {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(describeForTest(job))
			}
			var inputs []testInput
			var record router.Record
			if cmd.Flags().Changed("after") {
				inputs, err = scheduledRuns(job, time.UnixMilli(after))
			} else if err = json.NewDecoder(cmd.InOrStdin()).Decode(&record); err == nil {
				inputs = topicRoutes(cmd.Context(), job, topic, record)
			}
			return cmp.Or(err, json.NewEncoder(cmd.OutOrStdout()).Encode(inputs))
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "a topic, a stream, or the ID of another ingress; standard input has the record as JSON")
	cmd.Flags().Int64Var(&after, "after", 0, "list runs after this time, in Unix milliseconds")
	cmd.Flags().BoolVar(&describe, "job", false, "print the job's config, egresses and services instead")
	return cmd
}

// parseForTest reads a module.yaml in which only topics and schedules need their references set.
func parseForTest(env hostenv.Env, file string) (*functions.Job, error) {
	source, err := hostenv.ReadFile(file, yamlfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	job, err := functions.ParseProjectJob(source, env.Rel(file), func(scheme, name string) (string, error) {
		value, err := functions.FromHost(filepath.Dir(file))(scheme, name)
		if err != nil {
			return "", fmt.Errorf("%w; %w", err, yamlfile.ErrUnresolved)
		}
		return value, nil
	}, "test.wasm")
	if err != nil {
		return nil, err
	}
	return job, format.Check(job)
}

// topicRoutes returns a route for each ingress that reads a topic. A name takes precedence over patterns.
func topicRoutes(ctx context.Context, job *functions.Job, topic string, record router.Record) []testInput {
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
			routes = append(routes, testInput{
				Topic: topic, ValueType: t.ValueType, Steps: receivers(t.Steps, nil), Targets: receivers(t.Targets, t.Handlers),
				Decoded: decodeForTest(ctx, &job.Ingresses[i], *t, record),
			})
		}
	}
	return routes
}

// decodeForTest applies a topic's expressions, or returns nil if it has none. A test passes the key,
// value and headers that the format produces. Of Debezium, that is still a change event.
func decodeForTest(ctx context.Context, in *functions.Ingress, t functions.IngressTopic, record router.Record) *decodedRecord {
	if t.Filter+t.Key+t.KeyHeader+t.EventTime == "" && t.Format != functions.FormatDebezium {
		return nil
	}
	t.KeyFormat = ""
	if slices.Contains([]string{functions.FormatAvro, functions.FormatProtobuf, functions.FormatCloudEvents}, t.Format) {
		t.Format = ""
	}
	var r *router.Record
	decoder, err := format.NewIngressDecoder(in, &t, nil)
	if err == nil {
		r, err = decoder.Decode(ctx, record)
	}
	if r != nil && r.Value == nil && in.Invalid.Tombstone != functions.InvalidDeliver {
		err = errors.New("record has no value; to receive tombstones, set invalid.tombstone to deliver")
	}
	if err != nil {
		return &decodedRecord{Invalid: fmt.Sprintf("invalid record for ingress %s: %v", in.ID, err)}
	}
	if r == nil {
		return &decodedRecord{Filtered: true}
	}
	key := make([]int, len(r.Key))
	for i, b := range r.Key {
		key[i] = int(b)
	}
	return &decodedRecord{Key: key, Time: r.Time}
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
