package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Invocation is a call of a function.
type Invocation struct {
	Function       functions.TypeName
	Handler        string // empty for the default handler
	Key            string
	Body           []byte
	ValueType      string // for a remote function
	Tenant         string
	IdempotencyKey string
	Async          bool
	Method         string      // empty is POST
	Header         http.Header // Authorization replaces the client's token
	ExactFuel      bool
}

// Reply is the result of an invocation.
type Reply struct {
	Status int    `json:"status"`
	Epoch  uint64 `json:"epoch,omitempty"`
	Fuel   int64  `json:"fuel,omitempty"`
	Body   string `json:"body,omitempty"`
}

// invokeInterval matches the Retry-After header that the server sends while a job starts.
const invokeInterval = time.Second

// Invoke calls a function. It retries while the job is starting, which is safe because such a call
// has no effect. After limit, the error wraps both the timeout and the last rejection.
func (c *Client) Invoke(ctx context.Context, limit time.Duration, in *Invocation) (got Reply, err error) {
	var refused *router.Problem
	err = Poll(ctx, limit, invokeInterval, func() (bool, error) {
		refused = nil
		got, err = c.invokeOnce(ctx, in)
		if errors.As(err, &refused) && (refused.Type == "job-not-running" || refused.Type == "job-loading" || refused.Type == "starting") {
			return false, nil
		}
		return true, err
	})
	if refused != nil && errors.Is(err, context.DeadlineExceeded) {
		return got, errors.Join(err, refused)
	}
	return got, err
}

// fromFunction reports whether a response is the outcome of an invocation.
func fromFunction(response *http.Response) bool {
	return response.Header.Get("Weir-Epoch")+response.Header.Get("Weir-Fuel") != ""
}

// withoutRedirects returns a client that does not follow redirects, because a function's redirect is
// its reply.
func (c *Client) withoutRedirects() *Client {
	direct, transport := *c, *c.http
	transport.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	direct.http = &transport
	return &direct
}

func (c *Client) invokeOnce(ctx context.Context, in *Invocation) (Reply, error) {
	path := Path("in", in.Function.Namespace, in.Function.Name, in.Key)
	if in.Handler != "" {
		path += Path(in.Handler)
	}
	if in.Tenant != "" {
		path = Path("n", in.Tenant) + path
	}
	header := http.Header{}
	maps.Copy(header, in.Header)
	if in.IdempotencyKey != "" {
		header.Set("Idempotency-Key", in.IdempotencyKey)
	}
	if in.ValueType != "" {
		header.Set("Content-Type", "application/vnd."+in.ValueType)
	}
	preferences := header.Values("Prefer")
	if in.Async {
		preferences = append(preferences, "respond-async")
	}
	if in.ExactFuel {
		preferences = append(preferences, "exact-fuel")
	}
	if preferences != nil {
		header.Set("Prefer", strings.Join(preferences, ", "))
	}
	response, err := c.withoutRedirects().Open(ctx, cmp.Or(in.Method, http.MethodPost), path, header, bytes.NewReader(in.Body))
	if err != nil {
		return Reply{}, err
	}
	defer response.Body.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(response.Body, MaxResponseBytes))
	if err != nil {
		return Reply{}, c.unreachable(ctx, err)
	}
	// Both headers are optional.
	epoch, _ := strconv.ParseUint(response.Header.Get("Weir-Epoch"), 10, 64)
	fuel, _ := strconv.ParseInt(response.Header.Get("Weir-Fuel"), 10, 64)
	return Reply{Status: response.StatusCode, Epoch: epoch, Fuel: fuel, Body: string(text)}, nil
}
