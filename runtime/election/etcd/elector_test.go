package etcd_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/election/etcd"
)

// journal is what a process logs, a line each.
type journal chan string

func newJournal() journal { return make(journal, 100) }

func (j journal) Write(line []byte) (int, error) {
	j <- string(line)
	return len(line), nil
}

func (j journal) log() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

// await returns the next line that holds the text.
func (j journal) await(text string) string {
	for line := range j {
		if strings.Contains(line, text) {
			return line
		}
	}
	panic("a journal is never closed")
}

func elector(t *testing.T, config etcd.Config) *etcd.Elector {
	t.Helper()
	if config.Log == nil {
		config.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	e, err := etcd.NewElector(config)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestAnEtcdThatIsAwayIsWaitedForAndSaid(t *testing.T) {
	free, err := loopback.Free(2)
	if err != nil {
		t.Fatal(err)
	}
	j := newJournal()
	e := elector(t, etcd.Config{Endpoints: free, Name: "nobody", Log: j.log()})
	ctx, cancel := context.WithCancel(t.Context())
	end := make(chan error, 1)
	go func() {
		_, _, err := e.Campaign(ctx)
		end <- err
	}()
	j.await("leader election is waiting for etcd")
	cancel()
	if err := <-end; !errors.Is(err, context.Canceled) {
		t.Errorf("who gave up got %v", err)
	}
	if len(j) != 0 {
		t.Errorf("it was said again: %s", <-j)
	}
}

// issued are certificates of an authority of their own.
func issued(t *testing.T, authority string) functions.TLS {
	t.Helper()
	dir := t.TempDir()
	a, err := kafkabroker.NewAuthority(authority)
	if err == nil {
		err = a.Issue(dir, "etcd")
	}
	if err != nil {
		t.Fatal(err)
	}
	return functions.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
}

func TestWhyEtcdRefusesIsSaidAlsoWhenItWasAwayBefore(t *testing.T) {
	t.Parallel()
	free, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	serve := func(own functions.TLS) *grpc.Server {
		proof, err := credentials.NewServerTLSFromFile(own.Cert, own.Key)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", free[0])
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer(grpc.Creds(proof), grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			return status.Error(codes.InvalidArgument, "wrong password")
		}))
		go func() { _ = server.Serve(l) }() // ends with Stop
		return server
	}
	trusted := issued(t, "ours")
	j := newJournal()
	e := elector(t, etcd.Config{Endpoints: free, Name: "nobody", Log: j.log(), TLS: &functions.TLS{CA: trusted.CA}})
	ctx, cancel := context.WithCancel(t.Context())
	end := make(chan struct{})
	go func() {
		_, _, _ = e.Campaign(ctx) // it is never chosen
		close(end)
	}()
	j.await("leader election is waiting for etcd")
	server := serve(issued(t, "another"))
	j.await("certificate signed by unknown authority")
	server.Stop()
	server = serve(trusted)
	defer server.Stop()
	j.await("wrong password")
	cancel()
	<-end
}

func TestAnEtcdThatWantsACertificateSaysSo(t *testing.T) {
	t.Parallel()
	own := issued(t, "ours")
	files, err := certs.Open(&own, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(files.Mutual())))
	defer server.Stop()
	go func() { _ = server.Serve(l) }() // ends with Stop
	j := newJournal()
	e := elector(t, etcd.Config{Endpoints: []string{l.Addr().String()}, Name: "nobody", Log: j.log(), TLS: &functions.TLS{CA: own.CA}})
	ctx, cancel := context.WithCancel(t.Context())
	end := make(chan struct{})
	go func() {
		_, _, _ = e.Campaign(ctx) // it is never chosen
		close(end)
	}()
	j.await("certificate required")
	cancel()
	<-end
}

func TestCertificatesThatCannotBeUsedAreRefused(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ca.pem")
	if _, err := etcd.NewElector(etcd.Config{TLS: &functions.TLS{CA: missing}}); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("got %v", err)
	}
}
