package deploy

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

var separators = strings.NewReplacer("-", "", "_", "")

// refuseIgnoredParameters keeps a request from making another change than its caller asked for. Released
// routes ignore unknown parameters, so it refuses only dryRun and other spellings of a route's own.
func refuseIgnoredParameters(hc huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(hc)
	declared := func(match func(string) bool) int {
		return slices.IndexFunc(hc.Operation().Parameters, func(p *huma.Param) bool { return p.In == "query" && match(p.Name) })
	}
	for name, values := range r.URL.Query() {
		value, err := strconv.ParseBool(values[0])
		unset := values[0] == "" || err == nil && !value && strings.EqualFold(separators.Replace(name), "dryRun")
		if r.Method == http.MethodGet || unset || values[0] == "false" || declared(func(own string) bool { return own == name }) >= 0 {
			continue
		}
		spells := func(own string) bool { return strings.EqualFold(own, separators.Replace(name)) }
		advice := "for the plan of a rollback or promotion, use :plan-rollback or :plan-promotion without it"
		if at := declared(spells); at >= 0 {
			advice = "write " + hc.Operation().Parameters[at].Name
		} else if !spells("dryRun") || r.URL.Path == "/v1/modules" { // a dry run needs its modules uploaded
			continue
		}
		newProblem(http.StatusBadRequest, "bad-request", fmt.Sprintf("this route has no parameter %.100q", name), "nothing was changed; "+advice).write(w)
		return
	}
	next(hc)
}
