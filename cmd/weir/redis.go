package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/redis"
)

// redisAccess is how the Redis is reached that holds the state of jobs with state.backend redis, as it was written: credentials
// stay references.
type redisAccess struct{ address, ca, cert, key, username, password string }

// The settings of redisAccess.
const (
	keyRedis         = "redis"
	keyRedisCA       = "redis-ca"
	keyRedisCert     = "redis-cert"
	keyRedisKey      = "redis-key"
	keyRedisUsername = "redis-username"
	keyRedisPassword = "redis-password"
)

// What stands before addresses, as in rediss+sentinel://: how the servers are reached, and what they are.
const (
	redisClear    = "redis"
	redisTLS      = "rediss"
	redisSentinel = "sentinel"
	redisCluster  = "cluster"
)

// redisForms is what a person is told who has written something else.
const redisForms = "host:port, redis+sentinel://host:port,host:port/MASTER or redis+cluster://host:port,host:port; use rediss for TLS"

// addRedisFlags declares the flags of redisAccess.
func addRedisFlags(flags *pflag.FlagSet) {
	flags.String(keyRedis, "", "Redis for jobs with state.backend redis: "+redisForms)
	flags.String(keyRedisCA, "", "PEM file of trusted CAs for Redis (default: the system's)")
	flags.String(keyRedisCert, "", "PEM file of the client certificate for Redis")
	flags.String(keyRedisKey, "", "PEM file of the certificate's unencrypted private key")
	flags.String(keyRedisUsername, "", "Redis user name, if it is not the default user")
	flags.String(keyRedisPassword, "", "password, as ${env:NAME} or ${file:PATH}")
}

func redisAccessOf(value func(key string) string) redisAccess {
	return redisAccess{value(keyRedis), value(keyRedisCA), value(keyRedisCert), value(keyRedisKey), value(keyRedisUsername), value(keyRedisPassword)}
}

// files are the settings that name files.
func (a *redisAccess) files() []*string { return []*string{&a.ca, &a.cert, &a.key} }

// servers reads the address: which servers it means, and whether they are reached over TLS. It is not ok when it has none of redisForms.
func (a *redisAccess) servers() (options redis.Config, encrypted, ok bool) {
	scheme, rest, found := strings.Cut(a.address, "://")
	if !found {
		scheme, rest = redisClear, a.address
	}
	scheme, kind, _ := strings.Cut(scheme, "+")
	addresses, master, _ := strings.Cut(rest, "/")
	options = redis.Config{Addresses: strings.Split(addresses, ","), Master: master, Cluster: kind == redisCluster}
	ok = (scheme == redisClear || scheme == redisTLS) && (master != "") == (kind == redisSentinel) && !strings.Contains(master, "/") &&
		(options.Cluster || master != "" || kind == "" && len(options.Addresses) == 1)
	for _, address := range options.Addresses {
		host, port, err := net.SplitHostPort(address)
		_, errPort := strconv.ParseUint(port, 10, 16)
		ok = ok && err == nil && host != "" && errPort == nil
	}
	return options, scheme == redisTLS, ok
}

func (a *redisAccess) check() error {
	_, encrypted, ok := a.servers()
	switch {
	case a.address == "" && *a != redisAccess{}:
		return usererr.New("configuration: redis-* is set, but "+keyRedis+" is empty", "set "+keyRedis+" to host:port, or remove the redis-* settings")
	case strings.ContainsAny(a.address, "@?"): // which is not shown: it may hold a password
		return usererr.New("configuration: "+keyRedis+" must not contain credentials or query parameters", "put credentials in "+keyRedisUsername+" and "+keyRedisPassword)
	case a.address != "" && !strings.Contains(a.address, "${") && !ok:
		return usererr.New(fmt.Sprintf("configuration: %s is %q", keyRedis, a.address), "write "+redisForms)
	case a.ca+a.cert+a.key != "" && !encrypted && !refers(a.address):
		return usererr.New("configuration: Redis certificates are set, but the "+keyRedis+" address does not use TLS", "start the address with rediss://, rediss+sentinel:// or rediss+cluster://")
	case (a.cert == "") != (a.key == ""):
		return usererr.New("configuration: one of "+keyRedisCert+" and "+keyRedisKey+" is missing", "set both, or neither")
	case a.username != "" && a.password == "":
		return usererr.New("configuration: "+keyRedisPassword+" is missing", "write ${env:NAME} or ${file:PATH}, or set "+variable(keyRedisPassword))
	case a.password != "" && !refers(a.password):
		return inClear(keyRedisPassword)
	}
	return nil
}

// addTo adds the settings that were made to those that are printed.
func (a *redisAccess) addTo(values map[string]any) {
	for key, value := range map[string]string{
		keyRedis: a.address, keyRedisCA: a.ca, keyRedisCert: a.cert, keyRedisKey: a.key, keyRedisUsername: a.username, keyRedisPassword: a.password,
	} {
		if value != "" {
			values[key] = value
		}
	}
}

// openRedis makes what the state of jobs may live in; nil when none is named. It does not connect.
func openRedis(w *wiring) (*redis.Store, error) {
	a := &w.Config.redis
	if a.address == "" {
		return nil, nil
	}
	if err := a.check(); err != nil { // what the address stood for is known by now
		return nil, err
	}
	if err := lookUp(w.Secrets, a.username, a.password); err != nil {
		return nil, err
	}
	options, encrypted, _ := a.servers()
	options.Username, options.Password, options.Secrets, options.Log = a.username, a.password, w.Secrets, w.Log
	if encrypted {
		options.TLS = &functions.TLS{CA: a.ca, Cert: a.cert, Key: a.key}
	}
	return redis.New(options)
}

// forget removes what a deleted job has left in Redis.
func (a *adapters) forget(ctx context.Context, job string) error {
	if a.Redis == nil {
		return nil
	}
	return a.Redis.Forget(ctx, job)
}

// withoutRedis is what is wrong with a job that needs one.
var withoutRedis = &router.Problem{Type: "no-redis", Title: "Redis is not configured", Status: http.StatusConflict,
	Detail: "the job uses state.backend redis; start the server, or every JobManager and TaskManager, with --" + keyRedis + " host:port"}

// checkState refuses a job whose state cannot be where it wants it. A Redis that does not answer is waited for.
func (a *adapters) checkState(ctx context.Context, job *functions.Job) (string, error) {
	if job.State.Kind() != functions.RedisState {
		return "", nil
	}
	if a.Redis == nil {
		return "", withoutRedis
	}
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	switch err := a.Redis.Check(ctx); {
	case errors.Is(err, redis.ErrUnfit):
		return "", &router.Problem{Type: "bad-redis", Title: "Redis cannot store the job's state", Status: http.StatusUnprocessableEntity, Detail: err.Error()}
	case err != nil:
		return fmt.Sprintf("redis %s is unavailable: the job waits for it", a.Config.redis.address), nil
	}
	return "redis " + a.Config.redis.address + " can hold the state", nil
}
