package s3server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// Fault is what happens to a request on its way.
type Fault int

const (
	// None passes the request on, and the answer back.
	None Fault = iota
	// SlowDown answers 503 in the server's place, which never sees the request.
	SlowDown
	// Taken answers 412 in the server's place.
	Taken
	// Conflict answers 409 ConditionalRequestConflict in the server's place.
	Conflict
	// BadGateway passes the request on, and answers 502 whatever the server says.
	BadGateway
	// Dropped takes the request and cuts the connection; the server never sees it.
	Dropped
	// Lost passes the request on, and cuts the connection in place of an answer.
	Lost
	// Late passes the request on, and keeps the answer until the client has given up.
	Late
	// Twice passes the request on two times, and answers what the second brings, as some load balancers do.
	Twice
	// TornBody passes half of the request's body on and cuts both connections.
	TornBody
	// TornAnswer answers with half of the body.
	TornAnswer
	// Flipped passes the request on with one bit of its body inverted.
	Flipped
	// Stale answers a listing with what the same request brought at first.
	Stale
	// Unconditional answers 200 where the server says 412, as an S3 does that does not know the condition of a write.
	Unconditional
)

// maxBodyBytes bounds what the proxy holds of a body: more than any request of the storage.
const maxBodyBytes = 64 << 20

// Proxy stands between a client and a server. Set Fault before requests come; it may be called from several goroutines.
type Proxy struct {
	// Fault says what happens to a request; nil: nothing.
	Fault func(r *http.Request) Fault
	// Delay is how long every request takes besides.
	Delay time.Duration

	target   *url.URL
	client   *http.Transport
	server   *httptest.Server
	requests atomic.Int64
	mu       sync.Mutex // guards listings
	listings map[string][]byte
}

// NewProxy listens on a free loopback port in front of the server at address. Close ends it.
func NewProxy(address string) (*Proxy, error) {
	target, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("open a proxy: %w", err)
	}
	// A connection that the server may be closing would lose requests that no fault has hit.
	p := &Proxy{target: target, client: &http.Transport{DisableKeepAlives: true}, listings: map[string][]byte{}}
	p.server = httptest.NewServer(p)
	return p, nil
}

// URL is the proxy's endpoint.
func (p *Proxy) URL() string { return p.server.URL }

// Requests is how many came so far.
func (p *Proxy) Requests() int64 { return p.requests.Load() }

// Close ends the proxy and its connections.
func (p *Proxy) Close() {
	p.server.CloseClientConnections()
	p.server.Close()
	p.client.CloseIdleConnections()
}

// ServeHTTP passes a request on, or does what Fault says.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.requests.Add(1)
	fault := None
	if p.Fault != nil {
		fault = p.Fault(r)
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes))
	if err != nil {
		panic(http.ErrAbortHandler) // the client has gone
	}
	if p.Delay > 0 {
		timer := time.NewTimer(p.Delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-r.Context().Done():
			panic(http.ErrAbortHandler)
		}
	}
	switch fault {
	case SlowDown:
		refuse(w, http.StatusServiceUnavailable, "SlowDown")
	case Taken:
		refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
	case Conflict:
		refuse(w, http.StatusConflict, "ConditionalRequestConflict")
	case Dropped:
		panic(http.ErrAbortHandler)
	case TornBody:
		p.tear(r, body)
		panic(http.ErrAbortHandler)
	default:
		p.pass(w, r, body, fault)
	}
}

func (p *Proxy) pass(w http.ResponseWriter, r *http.Request, body []byte, fault Fault) {
	if fault == Flipped && len(body) > 0 {
		body[len(body)/2] ^= 1
	}
	if fault == Twice {
		if _, _, err := p.forward(r, body); err != nil {
			panic(http.ErrAbortHandler)
		}
	}
	// What has left the client arrives, also when the client does not wait for it.
	answer, content, err := p.forward(r, body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	switch fault {
	case Lost:
		panic(http.ErrAbortHandler)
	case Late:
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	case BadGateway:
		w.WriteHeader(http.StatusBadGateway)
		return
	case Unconditional:
		if answer.StatusCode == http.StatusPreconditionFailed {
			_, _ = io.WriteString(w, "<CompleteMultipartUploadResult/>") // a client that has gone needs no answer
			return
		}
	case Stale:
		content = p.first(r.URL.RawQuery, content)
	}
	for key, values := range answer.Header {
		w.Header()[key] = values
	}
	if fault == Stale {
		w.Header().Set("Content-Length", fmt.Sprint(len(content)))
	}
	w.WriteHeader(answer.StatusCode)
	if fault == TornAnswer {
		content = content[:len(content)/2]
	}
	_, _ = w.Write(content) // a client that has gone needs no answer
	if fault == TornAnswer {
		_ = http.NewResponseController(w).Flush() // likewise
		panic(http.ErrAbortHandler)
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>by the proxy</Message></Error>", code)
}

// forward sends a request as it came, signature and all.
func (p *Proxy) forward(r *http.Request, body []byte) (*http.Response, []byte, error) {
	out := r.Clone(context.WithoutCancel(r.Context()))
	out.RequestURI, out.URL.Scheme, out.URL.Host, out.Host = "", p.target.Scheme, p.target.Host, r.Host
	out.Body, out.ContentLength = http.NoBody, int64(len(body))
	if len(body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(body))
	}
	out.Header.Del("Expect")
	answer, err := p.client.RoundTrip(out)
	if err != nil {
		return nil, nil, err
	}
	defer answer.Body.Close() // it was only read
	content, err := io.ReadAll(io.LimitReader(answer.Body, maxBodyBytes))
	return answer, content, err
}

// tear sends the head of a request and half of its body.
func (p *Proxy) tear(r *http.Request, body []byte) {
	c, err := net.Dial("tcp", p.target.Host)
	if err != nil {
		return
	}
	defer c.Close() // which is the fault
	out := r.Clone(r.Context())
	out.Header.Del("Expect")
	var whole bytes.Buffer
	out.Body = io.NopCloser(bytes.NewReader(body))
	out.ContentLength = int64(len(body))
	if out.Write(&whole) == nil {
		_, _ = c.Write(whole.Bytes()[:whole.Len()-len(body)/2]) // a server that hangs up has torn it too
	}
}

// first is what the same listing brought at first.
func (p *Proxy) first(query string, content []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if before, ok := p.listings[query]; ok {
		return before
	}
	p.listings[query] = content
	return content
}
