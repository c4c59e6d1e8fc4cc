package deploy

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// refuseMissingDryRun keeps a route without the parameter dryRun from making a change that its caller
// only wanted to see.
func refuseMissingDryRun(hc huma.Context, next func(huma.Context)) {
	op := hc.Operation()
	wanted, _ := strconv.ParseBool(hc.Query("dryRun"))
	if !wanted || op.Method == http.MethodGet || slices.ContainsFunc(op.Parameters, func(p *huma.Param) bool { return p.Name == "dryRun" }) {
		next(hc)
		return
	}
	_, w := humago.Unwrap(hc)
	newProblem(http.StatusBadRequest, "bad-request", "this route has no dryRun parameter",
		"nothing was changed; for the plan of a rollback or promotion, use :plan-rollback or :plan-promotion without dryRun").write(w)
}
