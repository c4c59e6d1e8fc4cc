package httpio_test

import (
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/router/httpio"
)

func TestTheReadTimeoutIsASetting(t *testing.T) {
	config := httpio.Config{Address: "127.0.0.1:0", ReadTimeout: 500 * time.Millisecond}
	server, err := httpio.New(config, echo)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	handler, err := httpio.NewHandler(config, echo)
	if err != nil {
		t.Fatal(err)
	}
	control := httptest.NewServer(handler)
	defer control.Close()
	for _, address := range []net.Addr{server.Addr(), control.Listener.Addr()} {
		conn, err := net.Dial("tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "POST /in/a/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nx")
		if got, err := io.ReadAll(conn); !strings.Contains(string(got), "within 500ms") {
			t.Errorf("got %s, error %v", got, err)
		}
		conn.Close()
	}
}
