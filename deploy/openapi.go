package deploy

import (
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/weir-run/weir/internal/shared/access"
)

// describeOthers adds to the OpenAPI document what other handlers serve on this port.
func describeOthers(api huma.API, metrics bool) {
	document := api.OpenAPI()
	for _, prefix := range []string{"/in", "/n/{tenant}/in"} {
		document.AddOperation(invocation(prefix))
	}
	document.AddOperation(&huma.Operation{
		OperationID: "openapi", Method: http.MethodGet, Path: "/v1/openapi.json", Summary: "Get this OpenAPI document", Tags: []string{"server"},
		Extensions: needs("", anyToken),
		Responses:  map[string]*huma.Response{"200": answerOf("The document.", "application/openapi+json", huma.TypeObject)},
	})
	if metrics {
		document.AddOperation(&huma.Operation{
			OperationID: "metrics", Method: http.MethodGet, Path: "/metrics", Summary: "Get metrics", Tags: []string{"server"},
			Extensions: needs(access.Viewer, inCluster),
			Responses:  map[string]*huma.Response{"200": answerOf("Metrics in the Prometheus text format.", "text/plain", huma.TypeString)},
		})
	}
}

// invocation describes what router/httpio serves: docs/http.md says more.
func invocation(prefix string) *huma.Operation {
	text := &huma.Schema{Type: huma.TypeString}
	bytes := &huma.Schema{Type: huma.TypeString, Format: "binary"}
	o := &huma.Operation{
		OperationID: "invoke",
		Extensions:  needs(access.Invoker, inNamespace),
		Method:      http.MethodPost,
		Path:        prefix + "/{namespace}/{function}/{key}",
		Summary:     "Invoke a function",
		Description: "The request body is the message value. The response is sent after the invocation's effects are committed.",
		Tags:        []string{"invocations"},
		RequestBody: &huma.RequestBody{Content: map[string]*huma.MediaType{"application/octet-stream": {Schema: bytes}}},
		Parameters: []*huma.Param{
			{Name: "namespace", In: "path", Required: true, Schema: text, Description: "Namespace part of the function type."},
			{Name: "function", In: "path", Required: true, Schema: text, Description: "Name part of the function type."},
			{Name: "key", In: "path", Required: true, Schema: text, Description: "The key, percent-encoded. Any bytes are allowed."},
			{Name: "Idempotency-Key", In: "header", Schema: text, Description: "Deduplicates retries: a request that repeats this key within 24 hours gets the first response."},
			{Name: "Prefer", In: "header", Schema: text, Description: "respond-async omits the function's reply. exact-fuel runs the message alone to measure its fuel."},
		},
		Responses: map[string]*huma.Response{
			"200": answerOf("The function's reply.", "application/octet-stream", huma.TypeString),
			"202": {Description: "The invocation was committed. The reply is omitted because of Prefer: respond-async."},
			"204": {Description: "The invocation was committed. The function did not reply."},
		},
	}
	if prefix != "/in" {
		o.OperationID = "invoke-of-tenant"
		o.Summary = "Invoke a function in a job namespace"
		o.Parameters = append(o.Parameters, &huma.Param{Name: "tenant", In: "path", Required: true, Schema: text, Description: "Job namespace."})
	}
	for _, status := range []int{
		http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge,
		http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	} {
		o.Responses[strconv.Itoa(status)] = &huma.Response{
			Description: http.StatusText(status),
			Content:     map[string]*huma.MediaType{problemType: {Schema: &huma.Schema{Ref: "#/components/schemas/ErrorModel"}}},
		}
	}
	return o
}

func answerOf(description, kind, schema string) *huma.Response {
	return &huma.Response{Description: description, Content: map[string]*huma.MediaType{kind: {Schema: &huma.Schema{Type: schema}}}}
}
