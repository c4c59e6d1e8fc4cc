// Command traces implements the workflows of sdk/testdata/workflow-traces.
package main

import (
	"errors"
	"strconv"
	"strings"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	service = weir.Service("svc")
	mode    = weir.ConfigOr("mode", "none")
)

func init() {
	weir.HandleWorkflow("trace/sequence", sequence)
	weir.HandleWorkflow("trace/all", all)
	weir.HandleWorkflow("trace/race", race)
	weir.HandleWorkflow("trace/branches", branches)
	weir.HandleWorkflow("trace/collect", collect)
	weir.HandleWorkflow("trace/either", either)
	weir.HandleWorkflow("trace/reawait", reawait)
	weir.HandleWorkflow("trace/deadline", deadline)
	weir.HandleWorkflow("trace/saga", saga)
	weir.HandleWorkflow("trace/cleanup", cleanup)
	weir.HandleWorkflow("trace/stable", stable)
	weir.HandleWorkflow("trace/parent", parent)
	weir.HandleWorkflow("trace/broken", broken)
	weir.HandleWorkflow("trace/checked", checked)
	weir.HandleWorkflow("trace/joined", joined)
	weir.HandleWorkflow("trace/shielded", shielded)
	weir.HandleWorkflow("trace/parallel", parallel)
	weir.HandleWorkflow("trace/busy", busy)
	weir.HandleWorkflow("trace/early", early)
	weir.HandleWorkflow("trace/beside", beside)
	weir.HandleWorkflow("trace/adopted", adopted)
	weir.HandleWorkflow("trace/polling", polling)
	weir.HandleWorkflow("trace/late", late)
	weir.HandleWorkflow("trace/watched", watched)
	weir.HandleWorkflow("trace/abort", abort)
	for _, version := range []int{1, 2} {
		weir.HandleWorkflowVersion("trace/versions", version, func(wf *weir.Workflow, _ string) (string, error) {
			_, err := call(wf, "a", nil).Get()
			return "v" + strconv.Itoa(version), err
		})
	}
}

func call(wf *weir.Workflow, key string, value any) *weir.Future[string] {
	return weir.Invoke[string](wf, "trace/fn", key, value)
}

func join(futures ...*weir.Future[string]) (string, error) {
	values, err := weir.All(futures...)
	return strings.Join(values, ""), err
}

func first(a, b *weir.Future[string]) (string, error) {
	if i, _ := weir.Race(a, b); i == 0 {
		return a.Get()
	}
	return b.Get()
}

func sequence(wf *weir.Workflow, input string) (int, error) {
	a, err := call(wf, "a", input).Get()
	if err != nil {
		return 0, err
	}
	r, err := wf.Request(service, weir.Request{Path: "/charge", Body: []byte(a)}).Get()
	if err != nil {
		return 0, err
	}
	if err := wf.Sleep(time.Second); err != nil {
		return 0, err
	}
	wf.Send("trace/fn", "b", r.Body)
	return r.Status, nil
}

func all(wf *weir.Workflow, _ string) (string, error) {
	return join(call(wf, "a", nil), call(wf, "b", nil), call(wf, "c", nil))
}

func race(wf *weir.Workflow, _ string) (string, error) {
	a, b := call(wf, "a", nil), call(wf, "b", nil)
	winner, err := first(a, b)
	if err != nil {
		return "", err
	}
	wf.Emit("out", "", winner)
	return join(a, b)
}

func branches(wf *weir.Workflow, _ string) (string, error) {
	branch := func(key string) *weir.Future[string] {
		return weir.Go(wf, func() (string, error) {
			x, err := call(wf, key, nil).Get()
			if err != nil {
				return "", err
			}
			return call(wf, key+"2", x).Get()
		})
	}
	return join(branch("a"), branch("b"))
}

func collect(wf *weir.Workflow, input string) (string, error) {
	for {
		item, value := weir.Signal[string](wf, "item"), "tick"
		i, err := weir.Race(item, wf.Timer(time.Second))
		if i == 0 {
			value, err = item.Get()
		}
		switch {
		case err != nil || value == "end":
			return input, err
		case value == "next":
			return "", wf.ContinueAsNew(input + "+")
		}
		wf.Emit("out", "", value)
	}
}

func either(wf *weir.Workflow, _ string) (all string, _ error) {
	for range 3 {
		value, err := first(weir.Signal[string](wf, "a"), weir.Signal[string](wf, "b"))
		if err != nil {
			return "", err
		}
		all += value
	}
	return all, nil
}

func reawait(wf *weir.Workflow, _ string) (string, error) {
	s := weir.Signal[string](wf, "go")
	if _, err := weir.Race(s, wf.Timer(time.Second)); err != nil {
		return "", err
	}
	if _, err := call(wf, "a", nil).Get(); err != nil {
		return "", err
	}
	return s.Get()
}

func deadline(wf *weir.Workflow, _ string) (string, error) {
	for t := wf.Timer(time.Second); ; {
		item := weir.Signal[string](wf, "item")
		if i, err := weir.Race(item, t); i == 1 || err != nil {
			return "late", err
		}
		value, _ := item.Get()
		if _, err := call(wf, "a", value).Get(); err != nil {
			return "", err
		}
	}
}

func saga(wf *weir.Workflow, _ string) (_ string, err error) {
	defer func() {
		if err != nil && wf.Sleep(10*time.Millisecond) == nil {
			_, released := call(wf, "release", nil).Get()
			err = errors.Join(err, released)
		}
	}()
	if _, err := call(wf, "reserve", nil).Get(); err != nil {
		return "", err
	}
	if _, err := weir.Race(weir.Signal[string](wf, "go"), wf.Timer(time.Second)); err != nil {
		return "", err
	}
	_, err = call(wf, "charge", nil).Get()
	return "paid", err
}

func cleanup(wf *weir.Workflow, _ string) (string, error) {
	wf.Log("trace-log")
	defer wf.Emit("out", "", "cleanup")
	func() {
		defer func() { _ = recover() }()
		_, _ = call(wf, "a", nil).Get()
	}()
	return call(wf, "b", nil).Get()
}

func stable(wf *weir.Workflow, _ string) (string, error) {
	start, random := wf.Now(), wf.Rand().Int64()
	wf.Emit("out", "", wf.Setting(mode))
	if _, err := call(wf, "a", random).Get(); err != nil {
		return "", err
	}
	wf.Emit("out", "", wf.Setting(mode))
	_, err := call(wf, "b", wf.Now().Sub(start).Milliseconds()).Get()
	return "ok", err
}

func parent(wf *weir.Workflow, input string) (string, error) {
	return weir.Invoke[string](wf, "trace/saga", "child", input).Get()
}

func broken(wf *weir.Workflow, input string) (string, error) {
	wf.Emit("out", "", "before")
	if input == "terminal" {
		return "", weir.Terminal(422, "rejected")
	}
	if wf.Setting(mode) != "fixed" {
		return "", errors.New("not fixed")
	}
	return "ok", nil
}

func undo(wf *weir.Workflow) (string, error) {
	if err := wf.Sleep(10 * time.Millisecond); err != nil {
		return "", err
	}
	return call(wf, "undo", nil).Get()
}

func checked(wf *weir.Workflow, _ string) (string, error) {
	if _, err := call(wf, "a", nil).Get(); !wf.Cancelled() {
		return "", err
	}
	return undo(wf)
}

func joined(wf *weir.Workflow, _ string) (string, error) {
	_, _ = join(call(wf, "a", nil), weir.Signal[string](wf, "go"))
	return undo(wf)
}

func shielded(wf *weir.Workflow, _ string) (string, error) {
	if err := wf.Shield(func() error { _, err := undo(wf); return err }); err != nil {
		return "", err
	}
	return weir.Signal[string](wf, "go").Get()
}

func parallel(wf *weir.Workflow, _ string) (string, error) {
	branch := func(key string) *weir.Future[string] {
		return weir.Go(wf, func() (string, error) {
			err := wf.Sleep(time.Second)
			_, _ = call(wf, key, nil).Get()
			wf.Emit("out", "", key)
			return "", err
		})
	}
	return first(branch("a"), branch("b"))
}

func busy(wf *weir.Workflow, _ string) (string, error) {
	a := call(wf, "a", nil)
	if _, err := weir.Race(weir.Signal[string](wf, "go"), wf.Timer(time.Second)); err != nil {
		wf.Emit("out", "", "cancelled")
	}
	return a.Get()
}

func early(wf *weir.Workflow, input string) (string, error) {
	for {
		a, b := weir.Signal[string](wf, "a"), weir.Signal[string](wf, "b")
		if _, _ = call(wf, "x", nil).Get(); input != "" {
			return "", wf.ContinueAsNew("")
		}
		value, err := first(a, b)
		if err != nil {
			return "", err
		}
		wf.Emit("out", "", value)
	}
}

func main() {}

func beside(wf *weir.Workflow, _ string) (string, error) {
	shield := weir.Go(wf, func() (string, error) { return "", wf.Shield(func() error { _, err := undo(wf); return err }) })
	if _, err := weir.Signal[string](wf, "go").Get(); err != nil {
		return "", err
	}
	wf.Emit("out", wf.Key(), "shipped")
	return shield.Get()
}

func adopted(wf *weir.Workflow, _ string) (value string, err error) {
	signal := weir.Go(wf, weir.Signal[string](wf, "go").Get)
	err = wf.Shield(func() error {
		if err = wf.Sleep(10 * time.Millisecond); err == nil {
			value, err = signal.Get()
		}
		return err
	})
	return value, err
}

func polling(wf *weir.Workflow, _ string) (string, error) {
	loop := weir.Go(wf, func() (_ string, err error) {
		for err == nil {
			_, err = call(wf, "a", nil).Get()
		}
		return "", err
	})
	_, _ = weir.Signal[string](wf, "go").Get()
	wf.Emit("out", wf.Key(), "stopped")
	return loop.Get()
}

func late(wf *weir.Workflow, _ string) (string, error) {
	signal, timer := weir.Signal[string](wf, "go"), wf.Timer(10*time.Millisecond)
	if _, err := call(wf, "a", nil).Get(); err != nil {
		return "", err
	}
	winner, err := weir.Race(signal, timer)
	return []string{"signal", "timeout"}[winner], err
}

func watched(wf *weir.Workflow, _ string) (string, error) {
	watcher := weir.Go(wf, func() (string, error) { return checked(wf, "") })
	_, _ = call(wf, "b", nil).Get()
	value, err := weir.Signal[string](wf, "go").Get()
	_, _ = watcher.Get()
	return value, err
}

func abort(wf *weir.Workflow, _ string) (string, error) {
	a := weir.Go(wf, func() (string, error) {
		_, _ = call(wf, "a", nil).Get()
		return "", weir.ErrCancelled
	})
	_, _ = join(a, call(wf, "b", nil))
	return undo(wf)
}
