// Package transport posts requests to a StateFun endpoint over HTTP/1.1. It follows no redirects
// and uses no proxy.
//
// It uses fasthttp, which does a request on the caller's goroutine. The HTTP round trip is most of
// the cost of a remote call.
package transport

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
	"github.com/weir-run/weir/internal/shared/statefun"
)

const (
	contentType = "application/octet-stream"
	// headerBytes limits the headers of a response.
	headerBytes = 8 << 10
	// excerptBytes is how much of an error response is reported.
	excerptBytes = 500
	// busyBody is part of the protocol.
	busyBody = "a handler is still running for this key"
)

// Config configures a Client.
type Config struct {
	Endpoint *functions.Endpoint
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	TLS      func() *tls.Config // called for each connection of an https endpoint
}

// Client is a connection pool for one endpoint. It is safe for concurrent use.
type Client struct {
	config Config
	url    string
	socket string // path of a Unix socket, or ""
	http   fasthttp.Client
	cancel context.CancelFunc
}

// New returns a client for a validated endpoint. It connects on demand.
func New(config Config) *Client {
	e := config.Endpoint
	ctx, cancel := context.WithCancel(context.Background())
	c := &Client{config: config, cancel: cancel}
	scheme, rest, _ := strings.Cut(endpointurl.Template(e.URL), "://")
	scheme, unix := strings.CutSuffix(strings.ToLower(scheme), "+unix")
	if unix {
		end := strings.Index(rest+"/", ".sock/") + len(".sock")
		c.socket, rest = rest[:end], "localhost"+rest[end:]
	}
	if end := strings.IndexAny(rest+"?", "/?"); !strings.HasPrefix(rest[end:], "/") {
		rest = rest[:end] + "/" + rest[end:]
	}
	c.url = scheme + "://" + rest
	c.http = fasthttp.Client{
		Name: "weir", DisablePathNormalizing: true, ReadBufferSize: headerBytes,
		MaxConnsPerHost: e.Connections, MaxIdleConnDuration: e.IdleTimeout, MaxResponseBodySize: e.MaxBytes,
		MaxConnDuration:  e.IdleTimeout, // pool_ttl also retires busy connections, so that new replicas get traffic
		ConnPoolStrategy: fasthttp.LIFO, // lets the connections of a burst expire
		ReadTimeout:      e.ReadTimeout, WriteTimeout: e.WriteTimeout,
		Dial: func(address string) (net.Conn, error) { return c.dial(ctx, address, scheme == "https") },
		// The server may have closed idle connections, which is no sign of an outage.
		MaxIdemponentCallAttempts: 2,
		RetryIfErr: func(_ *fasthttp.Request, _ int, err error) (resetTimeout, retry bool) {
			if retry = errors.Is(err, io.EOF); retry {
				c.http.CloseIdleConnections()
			}
			return false, retry
		},
	}
	return c
}

// Close closes all connections, which ends the requests in flight.
func (c *Client) Close() {
	c.cancel()
	c.http.CloseIdleConnections()
}

// connection is closed together with its client.
type connection struct {
	net.Conn
	release func() bool
}

func (c *connection) Close() error {
	c.release()
	return c.Conn.Close()
}

func (c *Client) dial(open context.Context, address string, secure bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(open, c.config.Endpoint.ConnectTimeout)
	defer cancel()
	network := "tcp"
	if c.socket != "" {
		network = "unix"
	}
	raw, err := c.config.Dial(ctx, network, cmp.Or(c.socket, address))
	if err != nil {
		return nil, err
	}
	conn := &connection{withRawCalls(raw), context.AfterFunc(open, func() { _ = raw.Close() })}
	if !secure {
		return conn, nil
	}
	config := c.config.TLS().Clone()
	host, _, _ := net.SplitHostPort(address) // fasthttp adds the port
	config.ServerName = cmp.Or(config.ServerName, host)
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

// Post sends a request for the function with the given name and returns the response body. The
// error wraps statefun.ErrUnavailable unless this request may be its cause.
func (c *Client) Post(name string, body []byte) ([]byte, error) {
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	request.SetRequestURI(strings.ReplaceAll(c.url, functions.NamePlaceholder, name))
	request.Header.SetMethod(http.MethodPost)
	request.Header.SetContentType(contentType)
	request.Header.Set("Accept", contentType)
	request.SetBodyRaw(body)
	err := c.http.DoTimeout(request, response, c.config.Endpoint.CallTimeout)
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		return nil, c.tooLarge()
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, fmt.Errorf("%w: the response is truncated", statefun.ErrUnavailable)
	case errors.Is(err, fasthttp.ErrConnectionClosed):
		return nil, fmt.Errorf("%w: the connection was closed without a response", statefun.ErrUnavailable)
	case errors.Is(err, fasthttp.ErrTimeout):
		return nil, statefun.ErrTimeout
	case err != nil:
		return nil, fmt.Errorf("%w: %w", statefun.ErrUnavailable, err)
	}
	return c.read(response)
}

func (c *Client) tooLarge() error {
	return fmt.Errorf("the response is larger than payload_max_bytes (%d)", c.config.Endpoint.MaxBytes)
}

func (c *Client) read(response *fasthttp.Response) ([]byte, error) {
	if response.StatusCode() == http.StatusServiceUnavailable && string(response.Body()) == busyBody {
		return nil, statefun.ErrBusy
	}
	if response.StatusCode() == http.StatusNotImplemented && c.config.Endpoint.Described() {
		c.http.CloseIdleConnections() // the next request may reach another replica
		return nil, fmt.Errorf("%w: status 501: the endpoint describes its types, so its service needs the SDK of Weir 0.7.0 or later", statefun.ErrUnavailable)
	}
	if status := response.StatusCode(); status/100 != 2 {
		return nil, c.blame(status, statusError(status, response.Body()))
	}
	response.Header.SetNoDefaultContentType(true)
	media, _, _ := bytes.Cut(response.Header.ContentType(), []byte(";"))
	if !bytes.EqualFold(bytes.TrimSpace(media), []byte(contentType)) {
		return nil, c.blame(http.StatusOK, fmt.Errorf("the response has content type %.100q instead of %s", media, contentType))
	}
	body, err := decompress(response, c.config.Endpoint.MaxBytes)
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		return nil, c.tooLarge()
	case err != nil:
		return nil, fmt.Errorf("decompress the response: %w", err)
	}
	return bytes.Clone(body), nil
}

// blame corrects the error of a response from an endpoint with protocol: weir. Such a service reports
// a function's failure in its result, so only a body limit can be the request's fault.
func (c *Client) blame(status int, err error) error {
	if !endpointurl.Extended(c.config.Endpoint.URL) || status == http.StatusRequestEntityTooLarge || errors.Is(err, statefun.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", statefun.ErrProtocol, err)
}

// statusError blames the request only for the statuses that SDKs and body limits produce. The
// others come from a proxy, an overload or a wrong URL.
func statusError(status int, body []byte) error {
	text := fmt.Sprintf("status %d", status)
	if body = bytes.TrimSpace(body); len(body) > 0 {
		text += fmt.Sprintf(": %q", body[:min(len(body), excerptBytes)])
	}
	switch status {
	case http.StatusInternalServerError, http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return errors.New(text)
	}
	return fmt.Errorf("%w: %s", statefun.ErrUnavailable, text)
}
