package functions

import (
	"fmt"
	"slices"
	"strings"
)

// receiver is the target of an ingress, schedule or webhook.
type receiver struct {
	function TypeName
	handler  string
}

// parseReceiver reads "namespace/name" or "namespace/name#handler".
func parseReceiver(text string) (r receiver, err error) {
	name, handler, named := strings.Cut(text, "#")
	if named && handler == "" {
		return r, fmt.Errorf("%q has no handler name after the #", text)
	}
	r.handler = handler
	r.function, err = ParseTypeName(name)
	return r, err
}

func (v value) receiver() (function TypeName, handler string) {
	r := convert(v, receiver{}, parseReceiver)
	return r.function, r.handler
}

func (t *IngressTopic) addTarget(r receiver) {
	if t.Targets = append(t.Targets, r.function); r.handler == "" {
		return
	}
	if t.Handlers == nil {
		t.Handlers = map[string]string{}
	}
	t.Handlers[r.function.String()] = r.handler
}

// namedTargets yields the path of each target that names a handler, and the target.
func (j *Job) namedTargets(yield func(string, receiver) bool) {
	more := true
	visit := func(r receiver, path string, indexes ...any) {
		more = more && (r.handler == "" || yield(fmt.Sprintf(path, indexes...), r))
	}
	for i, w := range j.Webhooks {
		visit(receiver{w.Target, w.Handler}, "webhooks[%d].target", i)
	}
	for i, s := range j.Schedules {
		visit(receiver{s.Target, s.Handler}, "schedules[%d].target", i)
	}
	for i := range j.Ingresses {
		for k, topic := range j.Ingresses[i].Topics {
			for n, target := range topic.Targets {
				visit(receiver{target, topic.Handlers[target.String()]}, "ingresses[%d].topics[%d].targets[%d]", i, k, n)
			}
		}
	}
}

// TargetsHandlers reports whether an ingress, schedule or webhook targets a named handler.
func (j *Job) TargetsHandlers() bool {
	for range j.namedTargets {
		return true
	}
	return false
}

func (j *Job) checkNamedTargets(f *findings, specs map[TypeName]*FunctionSpec) {
	for path, r := range j.namedTargets {
		spec := specs[r.function]
		switch receivers := spec.handlersExcept("read"); {
		case spec == nil && !j.mayHaveFunction(r.function): // checkTargets reports it
		case j.mayHaveHandler(r.function, r.handler):
		case spec != nil && spec.Workflow != nil && WorkflowAccess(r.handler) == "write" && r.handler != WorkflowResult:
		case spec != nil && slices.ContainsFunc(spec.States, func(s StateSpec) bool { return s.Windows != nil }):
			f.add(path, "remove #"+r.handler, "%s is a window, which calls its own handlers", r.function)
		case !slices.Contains(receivers, r.handler):
			f.add(path, didYouMean(r.handler, receivers), "%s has no handler %.255q that accepts messages", r.function, r.handler)
		}
	}
}

// handlersExcept lists the handlers with any other access level. s is nil for a remote function that is
// not described.
func (s *FunctionSpec) handlersExcept(access string) (names []string) {
	if s == nil {
		return nil
	}
	for _, h := range s.Handlers {
		if h.Access != access {
			names = append(names, h.Name)
		}
	}
	return names
}
