package main

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestGoRunsFindRenamedFields(t *testing.T) { testRunLosses(t, goDialect, goRuns, *lossPairs/2) }

// runDialect replaces the module of a dialect. Each type has a workflow, whose key starts with the path by
// which it gets a value of that type. It then waits for the signal "go". For a reply or a child's result, it
// has t/say or t/tell repeat the signal "text". t/say#send, t/say#later and t/ask pass a value
// to "TARGET KEY"; t/ask returns the reply or the error.
type runDialect struct{ module, workflow string }

var (
	// recordedPaths bring a value before the deployment, and latePaths bring one from the new code.
	recordedPaths = []string{"input", "signal", "update", "reply", "child"}
	latePaths     = []string{"signal", "update", "reply", "query"}
	// To replace is to remove a field and add an unrelated one beside it, which looks like a rename.
	runEdits = []string{"rename", "add", "nest", "remove", "retype", "replace"}
)

// runProof counts how well Weir finds the generated changes that would make a run lose a field.
type runProof struct {
	*lossProof
	app    *app
	values map[string]any // by workflow and key
}

func testRunLosses(t *testing.T, d dialect, runs runDialect, pairs int) {
	d.module, d.function, d.idioms = runs.module, runs.workflow, nil
	p := &runProof{values: map[string]any{}, lossProof: &lossProof{
		shapes: shapes{Rand: rand.New(rand.NewPCG(*lossSeed, 3))}, dialect: &d, scores: map[string]*lossScore{},
	}}
	for i := range pairs {
		before, edit := p.shapes.object(2), runEdits[i%len(runEdits)]
		p.pairs = append(p.pairs, typePair{before: before, after: p.edit(before, strings.Replace(edit, "replace", "rename", 1)), edit: edit})
	}
	project := func(isNext bool) *app {
		a := d.project(t, d.source(p.lossProof, isNext))
		write(t, a.dir, "module.yaml", strings.Replace(lossModuleYAML, "name: app", "name: app, compatibility: 0.7.0", 1))
		return a
	}
	p.app = project(false)
	p.app.startQuietDev(t)
	next := project(true)
	for i := range p.pairs {
		p.startRuns(t, i)
	}
	var view jobmanager.DeployedView
	plan, _ := p.app.run(t, usererr.ExitFailed, []string{"deploy", next.dir, "-o", "json", "--timeout", patience.String()})
	noError(t, json.Unmarshal([]byte(plan), &view))
	p.app.weir(t, "deploy", next.dir, "--allow-non-restored-state", "--timeout", patience.String())
	for i := range p.pairs {
		p.judge(t, "delayed start", i, "later", len(plannedLosses(view.DeploymentPlan, pairFunction(i), "")) > 0)
		p.repairRuns(t, i)
		p.continueRuns(t, i)
	}
	for _, kind := range slices.Sorted(maps.Keys(p.scores)) {
		t.Logf("%s: %+v", kind, *p.scores[kind])
		if p.scores[kind].losses == 0 && !strings.HasPrefix(kind, "pause, replace") {
			t.Errorf("the generated values of %s lose nothing", kind)
		}
	}
}

// generate returns a value for a run as JSON.
func (p *runProof) generate(t *testing.T, i int, key string, s *shape) string {
	var value any
	text := p.text(t, s)
	noError(t, json.Unmarshal([]byte(text), &value))
	p.values[pairFunction(i)+" "+key] = value
	return text
}

func (p *runProof) startRuns(t *testing.T, i int) {
	a, name, before := p.app, pairFunction(i), p.pairs[i].before
	a.weir(t, "invoke", "t/say#later", name+" later", p.generate(t, i, "later", before))
	a.startRun(t, name, "input", p.generate(t, i, "input", before))
	for _, path := range recordedPaths[1:] {
		a.startRun(t, name, path, "{}")
		p.deliver(t, name, path, p.generate(t, i, path, before))
	}
	for _, path := range latePaths {
		a.startRun(t, name, path+"-late", "{}")
	}
	for _, path := range recordedPaths {
		if run := p.settle(t, name, path); run.Status != "running" {
			t.Fatalf("%s %s is %s: %s", name, path, run.Status, run.Error)
		}
	}
}

func (p *runProof) deliver(t *testing.T, name, key, value string) {
	if path, _, _ := strings.Cut(key, "-"); path == "signal" || path == "update" {
		p.app.weir(t, "invoke", "t/say#send", name+"#"+path+".v "+key, value)
	} else {
		p.app.weir(t, "workflows", "signal", name, key, "text", value)
	}
}

// settle waits until a run has acted on its value, or has stopped.
func (p *runProof) settle(t *testing.T, name, key string) (run jobmanager.WorkflowRun) {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		text := p.app.weir(t, "workflows", "describe", name, key, "-o", "json")
		noError(t, json.Unmarshal([]byte(text), &run))
		if run.Status != "running" || strings.Contains(text, `"go"`) {
			return run
		}
	}
	t.Fatalf("%s %s has not got its value: %+v", name, key, run)
	return run
}

func (p *runProof) repairRuns(t *testing.T, i int) {
	for _, command := range []string{"move", "restart --new-keys none", "reset --to-step 3 --new-keys none"} {
		s, out := shellIn(p.app.dir, nil), new(bytes.Buffer)
		s.out, s.err, s.environ = out, new(bytes.Buffer), append(s.environ, "WEIR_SERVER="+p.app.server)
		s.run(t.Context(), strings.Fields("workflows "+command+" "+pairFunction(i)+" --all --dry-run -o json")) // it fails if it refuses a run
		var done jobmanager.RepairedRuns
		noError(t, json.Unmarshal(out.Bytes(), &done))
		command, _, _ = strings.Cut(command, " ")
		for _, run := range done.Runs {
			switch {
			case !slices.Contains(recordedPaths, run.Key):
			case command == "reset" && run.Key == "input": // it has too few steps
			case command == "restart" && run.Key == "reply": // the function would be called again
			default:
				p.judge(t, command, i, run.Key, run.Refusal != "")
			}
		}
	}
}

// judge scores the verdict on a value of the old type.
func (p *runProof) judge(t *testing.T, kind string, i int, key string, refused bool) {
	pair, value := p.pairs[i], p.values[pairFunction(i)+" "+key]
	loses := wouldLose(value, pair.before, pair.after, p.isDefault)
	// Without an echo, a field counts even if it has its default.
	cautious := p.noMessageEcho && wouldLose(value, pair.before, pair.after, func(*shape, any) bool { return false })
	if p.count(kind, refused, loses); refused != loses && refused != cautious || loses && !refused {
		t.Errorf("%s of %s %s (%s): refused is %t for %v", kind, pairFunction(i), key, pair.edit, refused, value)
	}
}

func (p *runProof) count(kind string, found, real bool) {
	listed := map[bool][]string{true: {"loss"}}
	p.score(kind, listed[found], listed[real])
}

// continueRuns gives values of the new type to the runs that wait on the old code.
func (p *runProof) continueRuns(t *testing.T, i int) {
	pair, name := p.pairs[i], pairFunction(i)
	for _, path := range latePaths {
		if pair.edit == "retype" { // the decoder fails, as it always has
			return
		}
		key := path + "-late"
		var outcome string
		if text := p.generate(t, i, key, pair.after); path == "query" {
			outcome = p.app.weir(t, "invoke", "t/ask", name+"#query.v "+key, text)
		} else {
			p.deliver(t, name, key, text)
			run := p.settle(t, name, key)
			outcome = run.Status + " " + run.Error
		}
		value, paused := p.values[name+" "+key], strings.HasPrefix(outcome, "paused") || strings.Contains(outcome, "may have been renamed")
		if pair.edit == "replace" {
			p.count("pause, replaced fields", paused, false)
			continue
		}
		renamed := (pair.edit == "rename" || pair.edit == "nest") && wouldLose(value, pair.after, pair.before, func(*shape, any) bool { return false })
		if p.count("pause", paused, renamed); paused != renamed {
			t.Errorf("%s %s (%s) for %v: %s", name, key, pair.edit, value, outcome)
		}
	}
}

// wouldLose reports whether a reader of the type to drops, changes or rejects a part of a value.
func wouldLose(value any, from, to *shape, isDefault func(*shape, any) bool) bool {
	switch number, isNumber := value.(float64); {
	case from.kind == "object" && to.kind == "object":
		return slices.ContainsFunc(from.fields, func(f shapeField) bool {
			member := value.(map[string]any)[f.name]
			if at := slices.IndexFunc(to.fields, func(other shapeField) bool { return other.name == f.name }); at >= 0 {
				return wouldLose(member, f.shape, to.fields[at].shape, isDefault)
			}
			return !isDefault(f.shape, member)
		})
	case from.item != nil && to.item != nil:
		items, _ := value.([]any)
		if record, ok := value.(map[string]any); ok {
			items = slices.Collect(maps.Values(record))
		}
		return slices.ContainsFunc(items, func(item any) bool { return wouldLose(item, from.item, to.item, isDefault) })
	case isNumber:
		return to.kind == "string" || to.kind != "float" && number != math.Trunc(number)
	default:
		return from.kind != to.kind
	}
}

var goRuns = runDialect{
	workflow: `pair[TYPE]("NAME")`,
	module: `package main
import ("strings"; "time"; weir "github.com/weir-run/weir/sdk/go")
TYPES
func pair[T any](name string) {
	weir.HandleWorkflow(name, func(wf *weir.Workflow, x T) (_ T, err error) {
		text := func() []byte { b, _ := weir.Signal[[]byte](wf, "text").Get(); return b }
		switch path, _, _ := strings.Cut(wf.Key(), "-"); path {
		case "signal":
			x, err = weir.Signal[T](wf, "v").Get()
			wf.Sleep(0)
		case "update":
			got := false
			weir.OnUpdate(wf, "v", func(v T) (string, error) { x, got = v, true; return "", nil })
			err = wf.Condition(func() bool { return got })
		case "query":
			weir.OnQuery(wf, "v", func(T) (string, error) { return "", nil })
		case "reply":
			x, err = weir.Invoke[T](wf, "t/say", "k", text()).Get()
		case "child":
			x, err = weir.Child[T](wf, "t/tell", text()).Get()
		}
		if err == nil {
			_, err = weir.Signal[[]byte](wf, "go").Get()
		}
		return x, err
	})
}
func init() { weir.Edition(3)
weir.Handle("t/say", func(c *weir.Call, b []byte) error { c.ReplyBytes(b); return nil })
weir.Handle("t/say#send", func(c *weir.Call, b []byte) error { to, key, _ := strings.Cut(c.Key(), " "); c.SendBytes(to, key, b); return nil })
weir.Handle("t/say#later", func(c *weir.Call, b []byte) error { to, key, _ := strings.Cut(c.Key(), " "); c.After(time.Hour).SendBytes(to, key, b); return nil })
weir.HandleWorkflow("t/ask", func(wf *weir.Workflow, b []byte) (string, error) {
	to, key, _ := strings.Cut(wf.Key(), " ")
	if _, err := weir.Invoke[[]byte](wf, to, key, b).Get(); err != nil { return err.Error(), nil }
	return "", nil
})
weir.HandleWorkflow("t/tell", func(_ *weir.Workflow, b []byte) ([]byte, error) { return b, nil })
FUNCTIONS
}
func main() {}`,
}
