package jobmanager

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// logPoll is how often a followed log is looked at, while somebody follows it.
	logPoll = 200 * time.Millisecond
	// readLimit bounds a state read: it waits for one commit point.
	readLimit = 10 * time.Second
	// dispatchLimit bounds one redriven message.
	dispatchLimit = 30 * time.Second
)

// ask1 runs do in the master's goroutine and returns its answer.
func ask1[T any](ctx context.Context, j *master, do func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	answered := make(chan answer, 1)
	j.inbox.Put(func(context.Context) error {
		v, err := do()
		answered <- answer{v, err}
		return nil
	})
	a, err := reply(ctx, j, answered)
	if err != nil {
		return a.value, err
	}
	return a.value, a.err
}

// reply waits for what a master answers. One that has ended takes nothing more: its job is deleted, or this JobManager ends.
func reply[T any](ctx context.Context, j *master, answered <-chan T) (answer T, err error) {
	select {
	case answer = <-answered:
		return answer, nil
	case <-ctx.Done():
		return answer, ctx.Err()
	case <-j.over:
	}
	select {
	case answer = <-answered: // the last thing that it did
		return answer, nil
	default:
	}
	if j.manager.master(j.name) != j {
		return answer, unknownJob(j.name)
	}
	return answer, stopping("ask again when it is back; of a change, weir jobs " + j.name + " shows then whether it was made")
}

func stopping(what string) error {
	return refusal(http.StatusServiceUnavailable, "stopping", "weir is stopping", what)
}

// gone says that an answer is an error only because the job was deleted since it was listed.
func (m *Manager) gone(j *master, err error) bool {
	return isProblem(err, "unknown-job") && m.master(j.name) != j
}

// with runs do in the goroutine of a job's master.
func with[T any](ctx context.Context, m *Manager, name string, do func(*master) (T, error)) (T, error) {
	j := m.master(name)
	if j == nil {
		var none T
		return none, unknownJob(name)
	}
	return ask1(ctx, j, func() (T, error) { return do(j) })
}

// Jobs lists all jobs by name.
func (m *Manager) Jobs(ctx context.Context) ([]JobView, error) {
	views := []JobView{}
	for _, j := range m.all() {
		v, err := m.job(ctx, j)
		if m.gone(j, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		v.TaskStates = nil
		views = append(views, v)
	}
	return views, nil
}

// Job describes one job; its figures are asked of its tasks.
func (m *Manager) Job(ctx context.Context, name string) (JobView, error) {
	j := m.master(name)
	if j == nil {
		return JobView{}, unknownJob(name)
	}
	j.history.AwaitLoaded(ctx)
	view, err := m.job(ctx, j)
	if err != nil || view.State != Running {
		return view, err
	}
	r, err := m.current(ctx, name)
	if err != nil || r == nil {
		return view, err
	}
	view.Schedules = upcoming(r.Version(r.Current).Job.Schedules, time.Now())
	return view, nil
}

func (m *Manager) job(ctx context.Context, j *master) (JobView, error) {
	answers := m.query(ctx, j, func(string) wire.Query { return wire.Query{Stats: true} })
	return ask1(ctx, j, func() (JobView, error) { return j.show(answers), nil })
}

// Versions lists the versions that are kept, the oldest first.
func (m *Manager) Versions(ctx context.Context, name string) ([]VersionView, error) {
	return with(ctx, m, name, func(j *master) ([]VersionView, error) {
		views := []VersionView{}
		for _, v := range j.record.Versions {
			views = append(views, VersionView{Version: v.Number, CreatedAt: v.CreatedAt, Current: v.Number == j.record.Current, Spec: v.Job})
		}
		return views, nil
	})
}

// Checkpoints lists the manifests that are kept, the oldest first.
func (m *Manager) Checkpoints(ctx context.Context, name string) ([]CheckpointView, error) {
	manifests, err := with(ctx, m, name, func(j *master) (*checkpoint.Log, error) { return j.manifests, nil })
	if err != nil {
		return nil, err
	}
	kept, err := manifests.List(ctx)
	if err != nil {
		return nil, err
	}
	views := []CheckpointView{}
	for _, number := range kept {
		c, err := manifests.Get(ctx, number)
		if err != nil {
			continue // swept since it was listed
		}
		views = append(views, checkpointView(c))
	}
	return views, nil
}

func checkpointView(c *checkpoint.Manifest) CheckpointView {
	view := CheckpointView{Number: c.Number, Attempt: c.Attempt, Term: c.Term, Version: c.Version, Time: c.Time, Epoch: c.Epoch}
	for _, f := range c.Files() {
		view.Files++
		view.Bytes += f.Length
	}
	for _, b := range c.Inline {
		view.Bytes += int64(len(b))
	}
	for _, lane := range c.Lanes {
		view.Pending += len(lane.Outboxes)
	}
	return view
}

// Lanes shows the publishers of a job's exactly-once output.
func (m *Manager) Lanes(ctx context.Context, name string) ([]LaneView, error) {
	j := m.master(name)
	if j == nil {
		return nil, unknownJob(name)
	}
	answers := m.query(ctx, j, func(string) wire.Query { return wire.Query{Stats: true} })
	return ask1(ctx, j, func() ([]LaneView, error) {
		addresses := addressesOf(&j.version().Job)
		live := map[string]wire.Lane{}
		for _, a := range answers {
			for _, lane := range a.Stats.Lanes {
				live[lane.ID] = lane
			}
		}
		views := []LaneView{}
		if j.manifest == nil { // the log is damaged, or in doubt until a new term reads it
			return views, nil
		}
		for _, lane := range j.manifest.Lanes {
			view := LaneView{ID: lane.ID, Task: lane.Task, Cluster: addresses[lane.Cluster], Published: lane.Published}
			if l, running := live[lane.ID]; running {
				view.Pending, view.Bytes, view.Error = l.Pending, l.Bytes, l.Error
				if l.Pending == 0 {
					view.Published = j.manifest.Number
				}
			} else if len(lane.Outboxes) > 0 {
				view.Pending = lane.Outboxes[0].Number
			}
			if r := j.refusedRecord; r != nil && r.Lane == lane.ID {
				view.Error = fmt.Sprintf("record %d to topic %s is refused: %s", r.Record, r.Topic, r.Cause)
			}
			views = append(views, view)
		}
		return views, nil
	})
}

// addressesOf are the addresses of a job's clusters, by the key that lanes name them with.
func addressesOf(job *functions.Job) map[string]string {
	addresses := map[string]string{}
	for key, cluster := range wire.Clusters(job) {
		addresses[key] = cluster.Address
	}
	return addresses
}

// query asks every TaskManager of a running job, and returns the answers that come before ctx ends.
func (m *Manager) query(ctx context.Context, j *master, ask func(taskManager string) wire.Query) []*wire.Answer {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	answers := make(chan *wire.Answer, 1)
	asked, err := ask1(ctx, j, func() (int, error) {
		if j.phase != running { // TaskManagers that restore do not answer before they are done
			return 0, nil
		}
		answers = make(chan *wire.Answer, len(j.workers))
		for w := range j.workers {
			q := ask(w) // in the master's goroutine
			q.Attempt, q.ID = j.attempt, j.questions.put(answers)
			m.endpoint.Send(w, &q)
		}
		return len(j.workers), nil
	})
	if err != nil {
		return nil
	}
	var all []*wire.Answer
	for range asked {
		select {
		case a := <-answers:
			if a.Problem == "" {
				all = append(all, a)
			}
		case <-ctx.Done():
			return all
		}
	}
	return all
}

// Logs yields the lines that a job's guests wrote.
func (m *Manager) Logs(ctx context.Context, name string, follow bool, yield func(LogLine) bool) error {
	j := m.master(name)
	if j == nil {
		return unknownJob(name)
	}
	type source struct { // of lines, which numbers its own
		attempt     wire.Attempt
		taskManager string
	}
	seen := map[source]uint64{}
	for {
		before := maps.Clone(seen) // the master may look at it after this has given up waiting
		answers := m.query(ctx, j, func(taskManager string) wire.Query {
			return wire.Query{LogsFrom: before[source{j.attempt, taskManager}] + 1}
		})
		var lines []wire.Line
		for _, a := range answers {
			if n := len(a.Logs); n > 0 {
				seen[source{a.Attempt, a.TaskManager}] = a.Logs[n-1].Sequence
			}
			lines = append(lines, a.Logs...)
		}
		slices.SortStableFunc(lines, func(a, b wire.Line) int { return a.Time.Compare(b.Time) })
		for _, line := range lines {
			if !yield(LogLine{Time: line.Time, Level: levelName(line.Level), Task: line.Task, Text: line.Text}) {
				return nil
			}
		}
		switch {
		case len(lines) > 0: // there may be more, since an answer holds so many
			continue
		case !follow:
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-j.over:
			return nil
		case <-time.After(logPoll):
		}
	}
}

func levelName(level int) string { return strings.ToLower(slog.Level(level).String()) }

// DeadLetters reads a job's dead-letter topics, and asks the job, when it runs, what became of those that were redriven.
func (m *Manager) DeadLetters(ctx context.Context, name string, limit int) ([]DeadLetterView, error) {
	letters, err := m.letters(ctx, name, Selection{Newest: limit})
	m.markRedriven(ctx, name, letters)
	views := []DeadLetterView{}
	for i := range letters {
		views = append(views, letters[i].DeadLetterView)
	}
	return views, err
}

func (m *Manager) letters(ctx context.Context, name string, which Selection) ([]Letter, error) {
	job, err := with(ctx, m, name, func(j *master) (functions.Job, error) { return j.version().Job, nil })
	if err != nil {
		return nil, err
	}
	return m.config.Letters(ctx, &job, which)
}

// each has every job do something in its turn.
func (m *Manager) each(do func(*master)) {
	for _, j := range m.all() {
		j.inbox.Put(func(context.Context) error { do(j); return nil })
	}
}
