package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// accessWarnings describes the restrictions on requests that the next version removes. It does not
// compare one condition with another.
func accessWarnings(current, next *functions.Job) (warnings []string) {
	before, after := router.PolicyOf(current), router.PolicyOf(next)
	warn := func(format string, names []string) {
		if len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(format, strings.Join(names, ", ")))
		}
	}
	if before.Restricted() && !after.Restricted() {
		warnings = append(warnings, "this version removes http.auth and http.rules: on a server without authentication, "+
			"anyone can call the job's handlers; on other servers, end users cannot")
	}
	var anonymous, unconditional []string
	for _, name := range slices.Sorted(maps.Keys(before.Rules)) {
		old := before.Rules[name]
		switch rule := ruleFor(&after, name); {
		case rule.Anonymous && !old.Anonymous:
			anonymous = append(anonymous, name)
		case rule.Allow == "true" && old.Allow != "true":
			unconditional = append(unconditional, name)
		}
	}
	warn("this version no longer requires a token for %s; check http.rules", anonymous)
	warn("this version removes the condition for %s; check http.rules", unconditional)

	remaining := functionsOf(next)
	warn("this version opens %s to requests; check http.private", slices.DeleteFunc(before.Private, func(name string) bool {
		function, err := functions.ParseTypeName(name)
		return err != nil || remaining[function] == nil || slices.Contains(after.Private, name)
	}))
	return warnings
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
