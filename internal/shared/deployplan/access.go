package deployplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// widenings collects sentences about access.
type widenings []string

// add appends a sentence about some names, unless there are none.
func (w *widenings) add(format string, names []string) {
	if len(names) > 0 {
		*w = append(*w, fmt.Sprintf(format, strings.Join(names, ", ")))
	}
}

func (w *widenings) addIf(widens bool, sentence string) {
	if widens {
		*w = append(*w, sentence)
	}
}

// widened describes the access that next allows and current does not. Weir cannot tell which of two
// conditions or credentials admits more, so it reports that they differ.
func widened(current, next *functions.Job) []string {
	var w widenings
	before, after := router.PolicyOf(current), router.PolicyOf(next)
	w.addRules(&before, &after)
	w.addTargets(current, next, &before, &after)
	w.addClients(&current.HTTP, &next.HTTP)
	w.addConnectors(current, next)
	w.add("this version lets functions read the request headers %s; check http.requestHeaders", notIn(current.HTTP.RequestHeaders, next.HTTP.RequestHeaders))
	w.add("this version lets functions read the secrets %s; check secrets", slices.DeleteFunc(slices.Sorted(maps.Keys(next.Secrets)), func(name string) bool {
		return current.Secrets[name] == next.Secrets[name]
	}))
	w.addIf(current.HTTP.CallsDisabled && !next.HTTP.CallsDisabled, "this version lets functions call services; check http.calls")
	return w
}

// addRules reports what end users gain.
func (w *widenings) addRules(before, after *router.Policy) {
	if !before.Restricted() {
		w.add("this version adds rules for %s: on a server with authentication, end users gain access; check http.rules", slices.Sorted(maps.Keys(after.Rules)))
		return
	}
	w.addIf(!after.Restricted(), "this version removes http.auth and http.rules: on a server without authentication, "+
		"anyone can call the job's handlers; on other servers, end users cannot")
	w.addIf(before.Auth.Issuer != "" && after.Auth.Issuer != "" && before.Auth != after.Auth, "this version accepts other tokens from end users; check http.auth")
	var opened, anonymous, unconditional, changed []string
	names := slices.Concat(slices.Collect(maps.Keys(before.Rules)), slices.Collect(maps.Keys(after.Rules)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch old, rule := ruleFor(before, name), ruleFor(after, name); {
		case rule.Anonymous && !old.Anonymous:
			anonymous = append(anonymous, name)
		case rule.Allow == old.Allow || rule.Allow == "" || rule.Allow == "false" || old.Allow == "true":
		case old.Allow == "":
			opened = append(opened, name)
		case rule.Allow == "true":
			unconditional = append(unconditional, name)
		default:
			changed = append(changed, name)
		}
	}
	w.add("this version no longer requires a token for %s; check http.rules", anonymous)
	w.add("this version opens %s to end users; check http.rules", opened)
	w.add("this version removes the condition for %s; check http.rules", unconditional)
	w.add("this version has another condition for %s, which may admit more users; check http.rules", changed)
}

// ruleFor returns the rule that guards a handler, or the zero rule if it is closed. Two operations
// of a workflow fall back to other rules, so removing their own can open them.
func ruleFor(policy *router.Policy, name string) functions.AccessRule {
	rule, own := policy.Rules[name]
	switch function, handler, _ := strings.Cut(name, "#"); {
	case own || !slices.Contains(policy.Workflows, function):
	case handler == functions.WorkflowResult: // a start returns the result
		return policy.Rules[function]
	default:
		return policy.Rules[function+"#"+functions.SharedRule(handler)]
	}
	return rule
}

// addTargets reports the functions and handlers that were closed to all requests.
func (w *widenings) addTargets(current, next *functions.Job, before, after *router.Policy) {
	was, is := handlerAccess(current), handlerAccess(next)
	w.add("this version opens %s to requests; check http.private", slices.DeleteFunc(notIn(after.Private, before.Private), func(name string) bool {
		function, err := functions.ParseTypeName(name)
		_, exists := is[name]
		return err != nil || !exists && next.EndpointFor(function) == nil
	}))
	w.add("this version opens %s to requests; the handler was internal", slices.DeleteFunc(slices.Sorted(maps.Keys(is)), func(name string) bool {
		function, _, _ := strings.Cut(name, "#")
		return was[name] != "internal" || is[name] == "internal" || slices.Contains(after.Private, function)
	}))
}

// handlerAccess returns the access level of each named handler, and "" for each function.
func handlerAccess(job *functions.Job) map[string]string {
	access := map[string]string{}
	for _, f := range job.DescribedFunctions {
		for _, h := range f.Handlers {
			if h.Name != "" {
				access[f.Type.String()+"#"+h.Name] = h.Access
			}
		}
	}
	for i := range job.Modules {
		if description := job.Modules[i].Description; description != nil {
			for _, f := range description.Functions {
				access[f.Type.String()] = ""
				for _, h := range f.Handlers {
					access[f.Type.String()+"#"+h.Name] = h.Access
				}
			}
		}
	}
	return access
}

// addClients reports who else may send requests, and the limits on them that are relaxed.
func (w *widenings) addClients(before, after *functions.HTTPSettings) {
	w.add("this version accepts calls from %s; check http.callers", slices.DeleteFunc(notIn(before.Callers, after.Callers), func(caller string) bool {
		namespace, _, _ := strings.Cut(caller, "/")
		return slices.Contains(before.Callers, namespace+"/*")
	}))
	if !slices.Contains(before.CORS.Origins, "*") {
		w.add("this version accepts requests from pages of %s; check http.cors", notIn(before.CORS.Origins, after.CORS.Origins))
	}
	old, limit := before.RateLimit, after.RateLimit
	raised := func(from, to int) bool {
		return to > from || float64(to)/limit.Per.Seconds() > float64(from)/old.Per.Seconds()
	}
	w.addIf(old.Per > 0 && (limit.Per == 0 || raised(old.Requests, limit.Requests) || raised(old.Anonymous, limit.Anonymous)),
		"this version allows more requests from each user; check http.rateLimit")
	w.addIf(before.MaxBody > 0 && (after.MaxBody == 0 || after.MaxBody > before.MaxBody), "this version accepts larger requests; check http.maxBody")
}

// addConnectors reports the webhooks that accept more senders, and the connectors that reach further.
func (w *widenings) addConnectors(current, next *functions.Job) {
	var unsigned, resigned, private, anyTopic, moved []string
	for _, hook := range next.Webhooks {
		if slices.Contains(next.HTTP.Private, hook.Target.String()) && !slices.ContainsFunc(current.Webhooks, func(old functions.Webhook) bool {
			return old.ID == hook.ID && old.Target == hook.Target && old.Handler == hook.Handler
		}) {
			private = append(private, hook.ID)
		}
		at := slices.IndexFunc(current.Webhooks, func(old functions.Webhook) bool { return old.ID == hook.ID })
		switch {
		case at >= 0 && current.Webhooks[at].Unsigned:
		case hook.Unsigned:
			unsigned = append(unsigned, hook.ID)
		case at >= 0 && current.Webhooks[at].Secret != hook.Secret:
			resigned = append(resigned, hook.ID)
		}
	}
	for _, e := range next.Egresses {
		if e.AnyTopic && slices.ContainsFunc(current.Egresses, func(old functions.Egress) bool { return old.ID == e.ID && !old.AnyTopic }) {
			anyTopic = append(anyTopic, e.ID)
		}
	}
	for _, s := range next.Services {
		if slices.ContainsFunc(current.Services, func(old functions.Service) bool { return old.ID == s.ID && (old.URL != s.URL || old.Job != s.Job) }) {
			moved = append(moved, s.ID)
		}
	}
	w.add("this version lets functions reach another URL or job through service %s, with its headers", moved)
	w.add("this version lets webhook %s reach a handler of a private function", private)
	w.add("this version accepts unsigned requests at webhook %s", unsigned)
	w.add("this version accepts another secret at webhook %s", resigned)
	w.add("this version lets egress %s write to any topic", anyTopic)
}

// notIn returns the names that known lacks.
func notIn(known, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(known, name) })
}
