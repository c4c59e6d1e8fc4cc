package deploy

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
)

func TestARequestThatCannotEndWithTheServerIsToldSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		listener := loopback.Listen()
		server := &Server{listener: listener, http: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			stop()
			<-r.Context().Done()
			answer(r.Context().Err()).(problem).write(w)
		})}}
		done := make(chan error, 1)
		go func() { done <- server.Run(ctx) }()
		conn, err := listener.Dial()
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("no answer after %v: %v", time.Since(began), err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusServiceUnavailable || time.Since(began) != drainTimeout {
			t.Errorf("after %v: %s", time.Since(began), response.Status)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestAStoppingServerAnswersOnAnIdleConnectionAndThenClosesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		listener := loopback.Listen()
		server := &Server{listener: listener, http: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}}
		done := make(chan error, 1)
		go func() { done <- server.Run(ctx) }()
		conn, err := listener.Dial()
		if err != nil {
			t.Fatal(err)
		}
		for _, stopping := range []bool{false, true} {
			if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || response.Close != stopping {
				t.Fatalf("stopping %t: got %+v, error %v", stopping, response, err)
			}
			stop()
			synctest.Wait()
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
