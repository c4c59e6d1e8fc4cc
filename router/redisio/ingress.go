// Package redisio reads Redis Streams as an ingress.
//
// Each stream is a topic with one partition. Checkpoints hold the ID of the last entry read, so the
// ingress uses no consumer group and never writes to Redis. It needs Redis 7 or Valkey, whose count
// of added entries reveals a stream that was trimmed or recreated.
package redisio

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/feed"
)

const requestTimeout = 10 * time.Second

// Config configures one task's share of a Redis Streams ingress.
type Config struct {
	Ingress     functions.Ingress
	Task, Tasks int
	Positions   []router.Position // of all tasks
	Started     bool              // the ingress has run before, so new streams start at their beginning
	Secrets     func(reference string) (string, error)
	Dial        func(ctx context.Context, network, address string) (net.Conn, error) // optional
	Log         *slog.Logger
}

// Ingress implements router.Ingress.
type Ingress struct {
	options *redis.Options
	streams []*stream // this task's
	queue   *feed.Queue
	initial map[int]initialData // by topic, from its first fetch on; belongs to the task
}

// initialData is the unread range of the entries that a stream had at its first fetch.
type initialData struct{ next, end int64 }

// OpenIngress checks the credentials and certificates without connecting.
func OpenIngress(c Config) (*Ingress, error) {
	options, err := c.options()
	if err != nil {
		return nil, err
	}
	in := &Ingress{options: options, queue: feed.NewQueue(), initial: map[int]initialData{}}
	for i := c.Task; i < len(c.Ingress.Topics); i += c.Tasks {
		in.streams = append(in.streams, newStream(&c, i))
	}
	return in, nil
}

// Check returns an error if Redis refuses to serve the streams. If Redis does not respond, reached
// is false.
func Check(ctx context.Context, c Config) (reached bool, err error) {
	options, err := c.options()
	if err != nil {
		return false, err
	}
	client := redis.NewClient(options)
	defer client.Close()
	for i := range c.Ingress.Topics {
		s := newStream(&c, i)
		if _, _, err := s.fetch(ctx, client, cursor{}); permanent(err) || refused(err) {
			return true, s.named(err)
		} else if err != nil {
			return false, nil
		}
	}
	return true, nil
}

// refused reports whether an operator must change a setting before a request can succeed.
func refused(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, response := errors.AsType[redis.Error](err)
	return untrusted || response && !redis.IsLoadingError(err)
}

func (c *Config) options() (_ *redis.Options, err error) {
	spec := c.Ingress.Redis
	if _, _, err := c.credentials(context.Background()); err != nil {
		return nil, err
	}
	var files *certs.Files
	if spec.TLS != nil {
		if files, err = certs.OpenWithSecrets(spec.TLS, c.Secrets, c.Log); err != nil {
			return nil, err
		}
	}
	dial := c.Dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: requestTimeout}).DialContext
	}
	return &redis.Options{
		Addr: spec.Address, DB: spec.Database, CredentialsProviderContext: c.credentials, Protocol: 2, DisableIdentity: true,
		PoolSize: len(c.Ingress.Topics), MaxRetries: -1, DialerRetries: 1, ReadTimeout: requestTimeout, ContextTimeoutEnabled: true,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil || files == nil {
				return conn, err
			}
			config := files.Client().Clone()
			if config.ServerName == "" {
				config.ServerName, _, _ = net.SplitHostPort(address)
			}
			return tls.Client(conn, config), nil
		},
	}, nil
}

func (c *Config) credentials(context.Context) (username, password string, err error) {
	if username, err = c.Secrets(c.Ingress.Redis.Username); err != nil {
		return "", "", fmt.Errorf("username: %w", err)
	}
	if password, err = c.Secrets(c.Ingress.Redis.Password); err != nil {
		return "", "", fmt.Errorf("password: %w", err)
	}
	return username, password, nil
}

// Run reads until ctx ends. It waits while Redis is unavailable.
func (in *Ingress) Run(ctx context.Context) error {
	client := redis.NewClient(in.options)
	group, ctx := errgroup.WithContext(ctx)
	for _, s := range in.streams {
		group.Go(func() error { return s.run(ctx, client, in.queue) })
	}
	<-ctx.Done()
	client.Close() // interrupts blocking reads
	return group.Wait()
}

// Ready has a token when Poll may have records again.
func (in *Ingress) Ready() <-chan struct{} { return in.queue.Ready() }

// Poll returns the next entries of one stream.
func (in *Ingress) Poll(limit int) *router.Fetch {
	fetch := in.queue.Poll(limit)
	if fetch == nil {
		return nil
	}
	end := fetch.HighWater
	if known, ok := in.initial[fetch.Topic]; ok {
		end = known.end
	}
	in.initial[fetch.Topic] = initialData{fetch.Next.Offset, end}
	return fetch
}

// Load implements router.Loader.
func (in *Ingress) Load() router.Load {
	var remaining int64
	for _, data := range in.initial {
		remaining += max(data.end-data.next, 0)
	}
	return router.Load{Done: len(in.initial) == len(in.streams) && remaining == 0, Remaining: remaining}
}

// Positions returns where the task's streams start, as far as that is known.
func (in *Ingress) Positions() (all []router.Position, settled bool) {
	for _, s := range in.streams {
		if start := s.start.Load(); start != nil {
			all = append(all, s.position(*start))
		}
	}
	return all, len(all) == len(in.streams)
}

// Done returns false, because a stream has no end.
func (in *Ingress) Done() bool { return false }

// Committed does nothing.
func (in *Ingress) Committed([]router.Position) {}

// Delay returns why the ingress is paused, or "".
func (in *Ingress) Delay() string {
	for _, s := range in.streams {
		if cause := s.retry.Cause(); cause != "" {
			return cause
		}
	}
	return ""
}
