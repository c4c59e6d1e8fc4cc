package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/google/pprof/profile"
	"github.com/ianlancetaylor/demangle"
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// fewSamples is the number of samples below which shares are off by more than a few percent.
const fewSamples = 200

func profileCommand(s *shell) *cobra.Command {
	var duration time.Duration
	var file string
	var top int
	cmd := &cobra.Command{
		Use:   "profile JOB",
		Short: "Find the slow code in a running job",
		Long: `Samples the call stacks of the job's functions on all TaskManagers, prints the functions that take
the most time, and writes a profile for go tool pprof. The job keeps running, and must be processing
messages.`,
		Example:           "  weir profile ad-billing\n  weir profile ad-billing --duration 30s --file before.pprof",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if duration < 100*time.Millisecond || duration > time.Minute {
				return usererr.Usagef("--duration must be between 100ms and 1m")
			}
			if top < 1 {
				return usererr.Usagef("--top must be at least 1")
			}
			taken, err := s.takeProfile(cmd.Context(), args[0], duration)
			if err != nil {
				return err
			}
			p, err := toPprof(args[0], taken)
			if err != nil {
				return err
			}
			summary := summarizeProfile(p, top)
			summary.File, summary.Tasks, summary.Seconds = cmp.Or(file, args[0]+".pprof"), taken.Tasks, taken.Seconds
			var encoded bytes.Buffer
			if err = p.Write(&encoded); err == nil {
				err = os.WriteFile(s.env().Abs(summary.File), encoded.Bytes(), 0o644)
			}
			if err != nil {
				return fmt.Errorf("cannot write the profile: %w; choose another --file", err)
			}
			if summary.Samples < fewSamples {
				s.warn("there are few samples, so the shares are rough; send more input, or raise --duration")
			}
			return s.show(summary, summary.draw)
		},
	}
	cmd.Flags().DurationVar(&duration, "duration", 10*time.Second, "how long to sample, up to 1m")
	cmd.Flags().StringVar(&file, "file", "", "where to write the profile (default JOB.pprof)")
	cmd.Flags().IntVar(&top, "top", 20, "number of functions to print")
	return cmd
}

func (s *shell) takeProfile(ctx context.Context, job string, d time.Duration) (*jobmanager.GuestProfile, error) {
	ctx, cancel := context.WithTimeout(ctx, d+s.timeout)
	defer cancel()
	api, err := s.api()
	if err != nil {
		return nil, err
	}
	var taken jobmanager.GuestProfile
	err = s.withProgress(fmt.Sprintf("profiling %s for %v", job, d), func() error {
		return api.Call(ctx, http.MethodPost, apiclient.JobAction(job, "profile")+apiclient.Query("seconds", fmt.Sprint(d.Seconds())), nil, &taken)
	})
	if p, ok := errors.AsType[*router.Problem](err); ok && (p.Status == http.StatusMethodNotAllowed || p.Title == "no such route") {
		return nil, errors.New("the server runs a release without profiling; upgrade it")
	}
	if s.warn(taken.Warnings...); err == nil && len(taken.Stacks) == 0 {
		err = fmt.Errorf("job %s was idle for %v, so there is no profile; send it input while profiling, or raise --duration", job, d)
	}
	return &taken, err
}

// toPprof gives each name one function and one location, which have the same ID.
func toPprof(job string, taken *jobmanager.GuestProfile) (*profile.Profile, error) {
	const maxNameBits = 10 // back references let a short mangled name expand exponentially
	cpu := &profile.ValueType{Type: "cpu", Unit: "nanoseconds"}
	p := &profile.Profile{
		SampleType: []*profile.ValueType{{Type: "samples", Unit: "count"}, cpu}, PeriodType: cpu,
		TimeNanos: time.Now().UnixNano(), DurationNanos: int64(taken.Seconds * 1e9),
		Mapping: []*profile.Mapping{{ID: 1, File: job, HasFunctions: true}},
	}
	byName, locations := map[string]*profile.Location{}, make([]*profile.Location, len(taken.Functions))
	for i, name := range taken.Functions {
		if name = printable(demangle.Filter(name, demangle.MaxLength(maxNameBits))); byName[name] == nil {
			f := &profile.Function{ID: uint64(len(p.Function) + 1), Name: name}
			byName[name] = &profile.Location{ID: f.ID, Mapping: p.Mapping[0], Line: []profile.Line{{Function: f}}}
			p.Function, p.Location = append(p.Function, f), append(p.Location, byName[name])
		}
		locations[i] = byName[name]
	}
	for _, stack := range taken.Stacks {
		sample := &profile.Sample{Value: []int64{stack.Samples, stack.Nanos}}
		for _, frame := range stack.Frames {
			if frame < 0 || frame >= len(locations) {
				return nil, fmt.Errorf("the server's profile refers to function %d of %d", frame, len(locations))
			}
			sample.Location = append(sample.Location, locations[frame])
		}
		p.Sample = append(p.Sample, sample)
	}
	return p, nil
}

type profileSummary struct {
	File      string         `json:"file"`
	Seconds   float64        `json:"seconds"`
	Tasks     int            `json:"tasks"`
	Samples   int64          `json:"samples"`
	Nanos     int64          `json:"nanos"`
	Functions []functionTime `json:"functions"`
}

type functionTime struct {
	Name  string `json:"name"`
	Self  int64  `json:"selfNanos"`
	Total int64  `json:"totalNanos"` // includes the functions that it calls
}

func summarizeProfile(p *profile.Profile, top int) (s profileSummary) {
	for _, f := range p.Function {
		s.Functions = append(s.Functions, functionTime{Name: f.Name})
	}
	for _, sample := range p.Sample {
		nanos := sample.Value[1]
		s.Samples, s.Nanos = s.Samples+sample.Value[0], s.Nanos+nanos
		for depth, l := range sample.Location {
			if depth == 0 {
				s.Functions[l.ID-1].Self += nanos
			}
			if slices.Index(sample.Location, l) == depth { // recursion counts once
				s.Functions[l.ID-1].Total += nanos
			}
		}
	}
	slices.SortFunc(s.Functions, func(a, b functionTime) int {
		return cmp.Or(cmp.Compare(b.Self, a.Self), cmp.Compare(b.Total, a.Total), cmp.Compare(a.Name, b.Name))
	})
	s.Functions = s.Functions[:min(top, len(s.Functions))]
	return s
}

func (s *profileSummary) draw(t *table) {
	share := func(nanos int64) string { return fmt.Sprintf("%.1f%%", 100*float64(nanos)/float64(max(s.Nanos, 1))) }
	t.row("SELF", "TOTAL", "FUNCTION")
	for _, f := range s.Functions {
		t.row(share(f.Self), share(f.Total), f.Name)
	}
	t.row()
	t.row(fmt.Sprintf("%s spent %s in functions within %g s (%s)", plural(s.Tasks, "task"), millis(float64(s.Nanos)/1e6), s.Seconds, plural(s.Samples, "sample")))
	t.row("for call stacks, run: go tool pprof -http=localhost: " + shellWord(s.File))
}
