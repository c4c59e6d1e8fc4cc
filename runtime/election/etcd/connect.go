package etcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"github.com/weir-run/weir/internal/shared/certs"
)

const (
	// aliveEvery is how often a connection on which nothing comes is tried, the least that gRPC allows; a member whose host is gone
	// is noticed then.
	aliveEvery = 10 * time.Second
	// maxRedial is the longest pause before a member is tried again. It is less than leaseTime, so that who leads renews its lease
	// in time when etcd comes back.
	maxRedial = time.Second
	// firstRedial is the first one.
	firstRedial = 100 * time.Millisecond
)

// dialOptions says how members are connected to, and refuses certificates that cannot be used.
func (e *Elector) dialOptions() ([]grpc.DialOption, error) {
	redial := grpc.ConnectParams{MinConnectTimeout: leaseTime, Backoff: backoff.DefaultConfig}
	redial.Backoff.BaseDelay, redial.Backoff.MaxDelay = firstRedial, maxRedial
	options := []grpc.DialOption{grpc.WithConnectParams(redial)}
	if e.config.TLS == nil {
		return options, nil
	}
	files, err := certs.Open(e.config.TLS, e.config.Log)
	if err != nil {
		return nil, err
	}
	return append(options, grpc.WithTransportCredentials(renewed{credentials.NewTLS(files.Client()), files, &e.handshake})), nil
}

// renewed makes every connection with what the certificates' files hold at that moment, and keeps why one was not made.
type renewed struct {
	credentials.TransportCredentials
	files  *certs.Files
	failed *atomic.Pointer[error]
}

func (r renewed) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := credentials.NewTLS(r.files.Client()).ClientHandshake(ctx, authority, conn)
	if err == nil {
		return judged{secured, r.failed}, info, nil
	}
	if ctx.Err() == nil { // a member that says nothing is silent
		r.failed.Store(&err)
	}
	return nil, nil, err
}

func (r renewed) Clone() credentials.TransportCredentials { return r }

// judged is a connection on which a member may refuse the certificate of this process: with TLS 1.3 it says so behind the handshake.
type judged struct {
	net.Conn
	failed *atomic.Pointer[error]
}

func (j judged) Read(b []byte) (int, error) {
	n, err := j.Conn.Read(b)
	if refused := (*net.OpError)(nil); errors.As(err, &refused) && refused.Op == "remote error" { // what crypto/tls calls an alert
		j.failed.Store(&err)
	}
	return n, err
}

// connect makes a client. Where etcd has users it waits for an answer, else nothing connects before the first request. The client
// outlives ctx, which bounds the waiting.
func (e *Elector) connect(ctx context.Context) (*clientv3.Client, error) {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, end)()
	config := clientv3.Config{
		Endpoints: e.config.Endpoints, Context: life, DialTimeout: requestTimeout, DialOptions: e.dial,
		DialKeepAliveTime: aliveEvery, DialKeepAliveTimeout: leaseTime,
		Logger: zap.NewNop(), // it would tell of every retry
	}
	if e.config.Username != "" {
		var err error
		if config.Username, err = e.config.Secrets(e.config.Username); err != nil {
			return nil, fmt.Errorf("user name for etcd: %w", err)
		}
		if config.Password, err = e.config.Secrets(e.config.Password); err != nil {
			return nil, fmt.Errorf("password for etcd: %w", err)
		}
	}
	client, err := clientv3.New(config)
	if err != nil {
		return nil, fmt.Errorf("connect to etcd: %w", err)
	}
	return client, nil
}
