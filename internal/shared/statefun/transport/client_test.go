package transport

import (
	"bufio"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
)

// connect returns a client for url that always dials server, and what it was asked to dial.
func connect(t *testing.T, server *httptest.Server, url string) (c *Client, dialed *string) {
	t.Cleanup(server.Close)
	dialed = new(string)
	c = New(Config{
		Endpoint: &functions.Endpoint{URL: url, CallTimeout: time.Hour, ConnectTimeout: time.Hour, IdleTimeout: time.Hour, Connections: 1, MaxBytes: 100},
		Dial: func(_ context.Context, network, address string) (net.Conn, error) {
			*dialed = network + " " + address
			return net.Dial("tcp", server.Listener.Addr().String())
		},
		TLS: func() *tls.Config { return server.Client().Transport.(*http.Transport).TLSClientConfig },
	})
	t.Cleanup(c.Close)
	return c, dialed
}

var respond = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType)
	switch r.URL.Path {
	case "/error":
		w.WriteHeader(http.StatusInternalServerError)
	case "/busy":
		w.WriteHeader(http.StatusTooManyRequests)
	case "/redirect":
		http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
	case "/html":
		w.Header().Set("Content-Type", "text/html")
	case "/truncated":
		w.Header().Set("Content-Length", "50")
	case "/aborted":
		w.Write([]byte("x"))
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	case "/large":
		w.Write(make([]byte, 101))
	case "/compressed":
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		z.Write(make([]byte, 10_000))
		z.Close()
		return
	}
	io.WriteString(w, r.RequestURI)
})

func TestURLs(t *testing.T) {
	for url, want := range map[string]string{
		"http://fn.invalid":                            "tcp fn.invalid:80 /",
		"http://{function.name}.invalid:81?a=b":        "tcp cart.invalid:81 /?a=b",
		"https://127.0.0.1/v1/{function.name}":         "tcp 127.0.0.1:443 /v1/cart",
		"http+unix:///missing/fn.sock/{function.name}": "unix /missing/fn.sock /cart",
	} {
		start := httptest.NewServer
		if strings.HasPrefix(url, "https") {
			start = httptest.NewTLSServer
		}
		server := start(respond)
		c, dialed := connect(t, server, url)
		for range 2 {
			body, err := c.Post("cart", []byte("x"))
			if got := *dialed + " " + string(body); err != nil || got != want {
				t.Errorf("%s: got %q, %v; want %q", url, got, err, want)
			}
			server.CloseClientConnections() // a stale connection is not a failure
		}
	}
}

func TestBadResponses(t *testing.T) {
	c, _ := connect(t, httptest.NewServer(respond), "http://fn.invalid/{function.name}")
	for name, want := range map[string]string{
		"error":      `status 500: "/error"`,
		"busy":       "unavailable: status 429",
		"redirect":   "unavailable: status 307",
		"truncated":  "unavailable: the response is truncated",
		"aborted":    "unavailable: ",
		"html":       `the response has content type "text/html"`,
		"large":      "the response is larger than payload_max_bytes (100)",
		"compressed": "the response is larger than payload_max_bytes (100)",
	} {
		_, err := c.Post(name, []byte("x"))
		if err == nil || !strings.HasPrefix(err.Error(), want) || errors.Is(err, statefun.ErrUnavailable) != strings.HasPrefix(want, "unavailable") {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}

func TestCertificateMustMatchTheHost(t *testing.T) {
	c, _ := connect(t, httptest.NewTLSServer(respond), "https://fn.invalid")
	if _, err := c.Post("cart", nil); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Errorf("got %v", err)
	}
}

func TestCloseEndsRequests(t *testing.T) {
	arrived := make(chan bool, 2)
	c, _ := connect(t, httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		arrived <- true
		<-r.Context().Done()
	})), "http://fn.invalid")
	go func() { <-arrived; c.Close() }()
	if _, err := c.Post("cart", nil); !errors.Is(err, statefun.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestBusyConnectionsAreRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := 0
		c := New(Config{
			Endpoint: &functions.Endpoint{URL: "http://fn.invalid", CallTimeout: time.Hour, ConnectTimeout: time.Hour, IdleTimeout: 2500 * time.Millisecond, Connections: 1, MaxBytes: 100},
			Dial: func(context.Context, string, string) (net.Conn, error) {
				dials++
				client, server := net.Pipe()
				go func() {
					for requests := bufio.NewReader(server); ; {
						if _, err := http.ReadRequest(requests); err != nil {
							return
						}
						time.Sleep(time.Second)
						io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nContent-Type: "+contentType+"\r\n\r\n")
					}
				}()
				return client, nil
			},
		})
		for range 12 {
			if _, err := c.Post("f", nil); err != nil {
				t.Error(err)
			}
		}
		if dials != 3 {
			t.Errorf("12 s of calls used %d connections, want 3", dials)
		}
		c.Close()
		time.Sleep(time.Minute) // until the pool's cleaners have exited
	})
}
