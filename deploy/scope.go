package deploy

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/base/qualified"
)

// scopePrefix replaces /v1 in a second copy of each job and savepoint route, which is limited to one
// namespace. The state routes already use {namespace} for a part of the function type.
const scopePrefix = "/v1/namespaces/{tenant}"

var namespacePattern = regexp.MustCompile(`^[A-Za-z0-9._-]{1,255}$`)

// scoped returns the second copy of a path or ServeMux pattern, if it has one.
func scoped(pattern string) (string, bool) {
	return strings.Replace(pattern, "/v1", scopePrefix, 1), strings.Contains(pattern, "/v1/jobs") || strings.Contains(pattern, "/v1/savepoints")
}

// enterScope limits a request to the namespace in its path, if there is one.
func enterScope(hc huma.Context) error {
	c := callerOf(hc.Context())
	if c.scope = hc.Param("tenant"); c.scope == "" {
		return nil
	}
	if !namespacePattern.MatchString(c.scope) {
		return newProblem(http.StatusUnprocessableEntity, "namespace", "invalid namespace",
			fmt.Sprintf("%.256q: use up to 255 letters, digits, '.', '_' and '-'", c.scope))
	}
	for _, ref := range []string{hc.Param("job"), hc.Param("savepoint")} {
		if _, namespace := qualified.Split(ref); namespace != "" && namespace != c.scope {
			return newProblem(http.StatusUnprocessableEntity, "namespace", "the request names two namespaces",
				fmt.Sprintf("%.256q is not in namespace %s; remove one of the two", ref, c.scope))
		}
	}
	return c.Require(permissionOf(hc.Operation()).Role, c.scope)
}

// describeScoped adds the routes under scopePrefix to the OpenAPI document.
func describeScoped(document *huma.OpenAPI) {
	tenant := &huma.Param{Name: "tenant", In: "path", Required: true, Schema: &huma.Schema{Type: huma.TypeString}, Description: "Job namespace."}
	for path, item := range maps.Clone(document.Paths) {
		path, ok := scoped(path)
		for _, op := range []*huma.Operation{item.Get, item.Put, item.Post, item.Delete} {
			if !ok || op == nil {
				continue
			}
			second := *op
			second.OperationID, second.Path = op.OperationID+"-in-namespace", path
			second.Parameters = append([]*huma.Param{tenant}, op.Parameters...)
			second.Extensions = needs(permissionOf(op).Role, inNamespace)
			document.AddOperation(&second)
		}
	}
}
