// Package kubeapi is a minimal REST client for Kubernetes resources. It replaces
// client-go, whose clientset would add 25 MB to the binary.
package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

const (
	requestTimeout   = 10 * time.Second
	maxResponseBytes = 32 << 20
	// These limit how often a request is sent again after a Retry-After, and the delay that is honored.
	maxRetries    = 10
	maxRetryAfter = 5 * time.Minute
)

// Client sends requests for one namespace. It is safe for concurrent use.
type Client struct {
	Server    string            // base URL
	Namespace string            // empty for cluster-scoped objects, or to watch all namespaces
	Transport http.RoundTripper // adds the credentials
}

// Resource is a kind of object.
type Resource string

// The resources that Weir uses.
const (
	Events       Resource = "events"
	Leases       Resource = "leases"
	Pods         Resource = "pods"
	PodTemplates Resource = "podtemplates"

	Definitions    Resource = "customresourcedefinitions"
	WeirJobs       Resource = "weirjobs"
	WeirNamespaces Resource = "weirnamespaces"
)

// groups has the paths of the resources outside the core group.
var groups = map[Resource]string{
	Leases: "/apis/coordination.k8s.io/v1", Definitions: "/apis/apiextensions.k8s.io/v1",
	WeirJobs: "/apis/weir.run/v1alpha1", WeirNamespaces: "/apis/weir.run/v1alpha1",
}

// In returns a client for another namespace.
func (c Client) In(namespace string) *Client {
	c.Namespace = namespace
	return &c
}

// Metadata is the part of ObjectMeta that Weir reads, or must preserve in an update.
type Metadata struct {
	Name              string            `json:"name,omitempty"`
	Namespace         string            `json:"namespace,omitempty"`
	Generation        int64             `json:"generation,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
	Finalizers        []string          `json:"finalizers,omitempty"`
	OwnerReferences   []map[string]any  `json:"ownerReferences,omitempty"`
}

// statusError is an unsuccessful response.
type statusError struct {
	code       int
	retryAfter time.Duration // 0 unless the server has asked for a retry
	Message    string        `json:"message"`
}

func (e *statusError) Error() string {
	return fmt.Sprintf("status %d from Kubernetes: %s", e.code, cmp.Or(e.Message, http.StatusText(e.code)))
}

// IsNotFound reports whether err means that the object does not exist.
func IsNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// IsConflict reports whether err means that the object already exists or has changed.
func IsConflict(err error) bool { return hasStatus(err, http.StatusConflict) }

// RetryAfter returns how long the server has asked to wait after err, or 0.
func RetryAfter(err error) time.Duration {
	if status, ok := errors.AsType[*statusError](err); ok {
		return status.retryAfter
	}
	return 0
}

func hasStatus(err error, code int) bool {
	status, ok := errors.AsType[*statusError](err)
	return ok && status.code == code
}

// Get decodes an object into out.
func (c *Client) Get(ctx context.Context, r Resource, name string, out any) error {
	return c.do(ctx, http.MethodGet, r, "/"+url.PathEscape(name), nil, out)
}

// List decodes the objects that match a label selector into items, a pointer to a slice.
func (c *Client) List(ctx context.Context, r Resource, selector string, items any) error {
	return c.do(ctx, http.MethodGet, r, "?labelSelector="+url.QueryEscape(selector), nil, &struct{ Items any }{items})
}

// Create stores a new object.
func (c *Client) Create(ctx context.Context, r Resource, object any) error {
	return c.do(ctx, http.MethodPost, r, "", object, nil)
}

// Update replaces an object if its resource version is current.
func (c *Client) Update(ctx context.Context, r Resource, name string, object any) error {
	return c.do(ctx, http.MethodPut, r, "/"+url.PathEscape(name), object, nil)
}

// Set replaces the field at a JSON pointer if the object's resource version is current, and decodes
// the result into out. The field "/status" is written through its subresource.
func (c *Client) Set(ctx context.Context, r Resource, object Metadata, field string, value, out any) error {
	suffix := "/" + url.PathEscape(object.Name)
	if field == "/status" {
		suffix += field
	}
	return c.do(ctx, http.MethodPatch, r, suffix, []map[string]any{
		{"op": "replace", "path": "/metadata/resourceVersion", "value": object.ResourceVersion},
		{"op": "add", "path": field, "value": value},
	}, out)
}

// Delete gracefully deletes an object, but never a later one with the same name. It succeeds if
// the object is already gone.
func (c *Client) Delete(ctx context.Context, r Resource, object Metadata) error {
	options := map[string]any{"preconditions": map[string]string{"uid": object.UID}}
	err := c.do(ctx, http.MethodDelete, r, "/"+url.PathEscape(object.Name), options, nil)
	if IsNotFound(err) || IsConflict(err) {
		return nil
	}
	return err
}

func (c *Client) do(ctx context.Context, method string, r Resource, suffix string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := c.open(ctx, method, r, suffix, in)
	if err != nil {
		return err
	}
	defer body.Close()
	data, err := io.ReadAll(http.MaxBytesReader(nil, body, maxResponseBytes))
	switch {
	case err != nil:
		return fmt.Errorf("read the response from Kubernetes: %w", err)
	case out == nil:
		return nil
	}
	return json.Unmarshal(data, out)
}

// open is send, repeated after each Retry-After that ends before ctx does.
func (c *Client) open(ctx context.Context, method string, r Resource, suffix string, in any) (io.ReadCloser, error) {
	for retries := 0; ; retries++ {
		body, err := c.send(ctx, method, r, suffix, in)
		wait := RetryAfter(err)
		if deadline, ok := ctx.Deadline(); wait == 0 || retries == maxRetries || ok && time.Until(deadline) <= wait {
			return body, err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// send sends a request, and returns the body of a successful response.
func (c *Client) send(ctx context.Context, method string, r Resource, suffix string, in any) (io.ReadCloser, error) {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return nil, err
		}
	}
	target := c.Server + cmp.Or(groups[r], "/api/v1")
	if c.Namespace != "" {
		target += "/namespaces/" + url.PathEscape(c.Namespace)
	}
	request, err := http.NewRequestWithContext(ctx, method, target+"/"+string(r)+suffix, &body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/json-patch+json")
	}
	request.Header.Set("User-Agent", "weir")
	// An http.Client would follow redirects, and the transport would send the token along.
	response, err := c.Transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	status := &statusError{code: response.StatusCode}
	if status.code == http.StatusTooManyRequests || status.code >= http.StatusInternalServerError {
		seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32) // Kubernetes never sends a date
		status.retryAfter = min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	data, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	_ = json.Unmarshal(data, status) // a proxy's error page has no message
	return nil, status
}
