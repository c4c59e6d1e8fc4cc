package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/weir-run/weir/internal/shared/certs"
)

const (
	// answerLimit is how long Redis may take for one answer. A task that waits for its state does nothing else, so this is only
	// what tells a server that hangs from one that saves its data to a slow disk.
	answerLimit = 5 * time.Second
	// dialLimit is for a host that is gone.
	dialLimit = 3 * time.Second
	// askLimit is for one Sentinel, which has nothing else to do. Others are asked behind it.
	askLimit = time.Second
	// connectionLimit is how long a connection is used. One to a server that is no master any more, or is gone without a word, looks
	// like any other.
	connectionLimit = 10 * time.Second
)

// connect makes a client of one server, of the one that Sentinels name, or of a cluster.
func connect(cfg *Config) (redis.UniversalClient, error) {
	options := &redis.UniversalOptions{
		Addrs: cfg.Addresses, DialTimeout: dialLimit, ReadTimeout: answerLimit, WriteTimeout: answerLimit, ContextTimeoutEnabled: true,
		MaxRetries:      1, // a connection that Redis has closed is found out by its next use
		ConnMaxLifetime: connectionLimit,
		DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	if cfg.Username+cfg.Password != "" {
		options.CredentialsProviderContext = func(context.Context) (username, password string, err error) {
			if username, err = cfg.Secrets(cfg.Username); err == nil {
				password, err = cfg.Secrets(cfg.Password)
			}
			return username, password, err
		}
	}
	dial := (&net.Dialer{}).DialContext // within DialTimeout
	if cfg.TLS != nil {
		files, err := certs.Open(cfg.TLS, cfg.Log)
		if err != nil {
			return nil, err
		}
		options.TLSConfig = files.Client() // says to a cluster which of its ports are meant
		dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&tls.Dialer{Config: files.Client()}).DialContext(ctx, network, address)
		}
		options.Dialer = dial
	}
	if cfg.Cluster {
		return redis.NewClusterClient(options.Cluster()), nil
	}
	if cfg.Master != "" {
		s := &sentinels{addresses: cfg.Addresses, master: cfg.Master, options: *options.Simple(), connect: dial}
		options.Dialer, options.DialTimeout, options.OnConnect = s.dial, dialLimit+time.Duration(len(cfg.Addresses))*askLimit, s.check
	}
	return redis.NewClient(options.Simple()), nil
}

// sentinels know where the master is. They may be wrong, during a failover and behind a cut network: the marks tell.
type sentinels struct {
	addresses []string
	master    string
	options   redis.Options // by which they are reached, as Redis is
	connect   func(ctx context.Context, network, address string) (net.Conn, error)
	first     atomic.Int64 // the one that is asked first: it has answered last
}

// dial connects to the master of the moment.
func (s *sentinels) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	var errs []error
	unfit := 0
	for i, first := 0, int(s.first.Load()); i < len(s.addresses); i++ {
		who := (first + i) % len(s.addresses)
		master, err := s.ask(ctx, s.addresses[who])
		if err == nil {
			s.first.Store(int64(who))
			return s.connect(ctx, network, master)
		}
		errs = append(errs, fmt.Errorf("ask Sentinel %s: %w", s.addresses[who], err))
		if errors.Is(err, ErrUnfit) {
			unfit++
		}
	}
	if unfit < len(errs) { // another one may know better when it is back
		return nil, errors.New(errors.Join(errs...).Error())
	}
	return nil, errors.Join(errs...)
}

// check refuses a connection to a replica. Whoever has named it may not have seen a failover, and is not asked first again.
func (s *sentinels) check(ctx context.Context, connection *redis.Conn) error {
	text, err := connection.Info(ctx).Result()
	if err == nil && parseInfo(text)["role"] == "slave" {
		s.first.Add(1)
		err = errReplica
	}
	return err
}

// ask asks one Sentinel. It is told the user of Redis only when it wants one: most have none, and refuse any.
func (s *sentinels) ask(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	options := s.options
	options.Addr, options.DialerRetries, options.MaxRetries, options.CredentialsProviderContext = address, 1, -1, nil
	found, err := masterOf(ctx, &options, s.master)
	if err != nil && s.options.CredentialsProviderContext != nil && (strings.Contains(err.Error(), "NOAUTH") || strings.Contains(err.Error(), "NOPERM")) {
		options.CredentialsProviderContext = s.options.CredentialsProviderContext
		found, err = masterOf(ctx, &options, s.master)
	}
	var said redis.Error
	switch {
	case errors.Is(err, redis.Nil):
		return "", fmt.Errorf("%w: no master is named %q; redis-cli -p PORT SENTINEL MASTERS lists them", ErrUnfit, s.master)
	case errors.As(err, &said) && strings.Contains(said.Error(), "unknown command"):
		return "", fmt.Errorf("%w: it is not a Sentinel", ErrUnfit)
	case err != nil:
		return "", err
	}
	return net.JoinHostPort(found[0], found[1]), nil
}

func masterOf(ctx context.Context, options *redis.Options, master string) ([]string, error) {
	client := redis.NewSentinelClient(options)
	defer client.Close() // the answer is here, or an error
	return client.GetMasterAddrByName(ctx, master).Result()
}
