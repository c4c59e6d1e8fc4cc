// Package server assembles and runs one Weir process: a single server, or one role of a cluster.
// It selects the checkpoint storage, the leader election and the TaskManager driver.
package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/cmd/weir/internal/server/exporter"
	"github.com/weir-run/weir/cmd/weir/internal/server/forward"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/confine"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/redis"
)

// Options are the inputs of a server that are not settings.
type Options struct {
	Env hostenv.Env
	// Release identifies the binary. Open fills in the addresses.
	Release   deploy.Release
	LogOutput io.Writer
	// Dev starts the embedded broker and runs modules interpreted until they are compiled.
	Dev bool
	// Exit ends the process immediately. A TaskManager calls it if a task hangs.
	Exit func(code int)
	// Assemble builds the roles. It is the function Assemble, except in tests.
	Assemble func(context.Context, Resources) (*Node, error)
}

// Server is one server process: its roles, their listeners and the data directory lock.
type Server struct {
	config    *config.Config
	release   deploy.Release
	log       *slog.Logger
	lock      *os.File
	broker    *kafkaio.Embedded // nil without Options.Dev
	telemetry *exporter.Exporter
	redis     *redis.Store // nil without --redis
	security  security
	isolation isolation
	memory    *membudget.Budget
	node      *Node
	control   *deploy.Server
	dataPlane *httpio.Server // nil if the process runs no tasks
	profile   *deploy.Server // nil without --pprof
}

// Open resolves the references in c, locks the data directory, builds the roles and binds all
// ports. No job starts before Run, so a failure here has no effect on jobs.
func Open(ctx context.Context, c *config.Config, o Options) (_ *Server, err error) {
	if err := c.Resolve(o.Env); err != nil {
		return nil, err
	}
	s := &Server{config: c, release: o.Release, log: c.Member.TagLogger(c.Logger(o.LogOutput))}
	if s.isolation, err = chooseIsolation(c.UntrustedTenants, confine.Probe); err != nil {
		return nil, err
	}
	if s.lock, err = datadir.Lock(c.Data); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	for _, name := range c.Ignored {
		s.log.Warn("ignoring unknown environment variable", "name", name)
	}
	if store := &c.Checkpoints; store.Address+c.Backups.Storage == "" && (store.Region+store.Endpoint != "" || store.PathStyle) {
		s.log.Warn("checkpoints stay in the data directory, because checkpoint-storage is not set; the s3-* settings apply only to backups")
	}
	broker, err := s.openKafka(ctx, &o)
	if err != nil {
		return nil, err
	}
	s.release.Kafka, s.release.Dev = broker.Address, o.Dev
	if s.telemetry, err = exporter.Open(ctx, c, o.Release.Version, s.log, omittedMetrics(c)...); err != nil {
		return nil, err
	}
	w := Resources{Config: *c, Env: o.Env, Log: s.log, Telemetry: s.telemetry, Broker: broker, Dev: o.Dev, Secrets: o.Env.Expand, Exit: o.Exit}
	limit, err := c.MemoryLimitBytes()
	if err != nil {
		return nil, err
	}
	s.memory = membudget.ForProcess(limit, s.log)
	w.Memory, w.isolation = s.memory, s.isolation
	if s.redis, err = openRedis(&w); err != nil {
		return nil, err
	}
	w.Redis, w.security = s.redis, &s.security
	if s.node, err = o.Assemble(ctx, w); err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}
	if err := s.security.open(ctx, &w, s.node.storage); err != nil {
		return nil, err
	}
	if err := s.openControl(); err != nil {
		return nil, err
	}
	s.observe(&w)
	if c.PProf != "" {
		if s.profile, err = listenProfile(c.PProf, s.log); err != nil {
			return nil, portFailure(err, c.PProf, "--pprof")
		}
		s.log.Info("profiles are served", "address", s.profile.Addr())
	}
	return s, nil
}

// openKafka returns the default Kafka cluster, after starting it if it is the embedded broker.
func (s *Server) openKafka(ctx context.Context, o *Options) (cluster functions.Cluster, err error) {
	c := s.config
	if !o.Dev {
		return defaultKafka(o.Env, c)
	}
	s.broker, err = kafkaio.StartEmbedded(ctx, kafkaio.EmbeddedConfig{Dir: filepath.Join(c.Data, datadir.Broker), Address: c.Kafka, Log: s.log})
	if err != nil {
		return cluster, portFailure(err, c.Kafka, "--kafka")
	}
	return functions.Cluster{Address: s.broker.Address()}, nil
}

// Addr returns the address of the control API.
func (s *Server) Addr() string { return s.control.Addr() }

// Release returns the server's version and its data plane and Kafka addresses.
func (s *Server) Release() deploy.Release { return s.release }

// managesJobs reports whether the process is a single server or a JobManager.
func (s *Server) managesJobs() bool { return s.node.Controller != nil || s.node.leads != nil }

// openControl binds the data plane and the control API. TaskManagers and ResourceManagers serve
// only status and metrics on the latter.
func (s *Server) openControl() error {
	c, log := s.config, s.log
	front := httpio.Config{Address: c.DataPlane, InsecureListen: c.InsecureListen, Log: log, Meter: s.telemetry.Meter, Tracing: s.telemetry.Tracing}
	listener := deploy.ListenConfig{Insecure: c.InsecureListen, Authenticated: s.security.access != nil, TLS: s.security.tls()}
	front.AllowedHosts, listener.AllowedHosts = c.Security.AllowedHosts, c.Security.AllowedHosts
	front.ReadTimeout, front.IdleTimeout, listener.IdleTimeout = c.HTTPReadTimeout, c.HTTPIdleTimeout, c.HTTPIdleTimeout
	front.EndUsers, front.Hold, front.Memory = s.security.endUsers(log), c.RequestHold, s.memory
	if front.TLS = listener.TLS; listener.Authenticated {
		front.Authenticator = s.security.access.Authenticator
	}
	var err error
	if s.node.Dispatch != nil {
		if err := requireLoopback(c.DataPlane, listener.Insecure || listener.Authenticated); err != nil {
			return portFailure(err, c.DataPlane, "--data-plane")
		}
		if s.dataPlane, err = httpio.New(front, s.node.Dispatch); err != nil {
			return portFailure(err, c.DataPlane, "--data-plane")
		}
		s.release.DataPlane = s.dataPlane.Addr().String()
	}
	apiConfig := deploy.Config{Modules: s.node.Modules, Release: s.release, Metrics: s.telemetry.MetricsHandler, Access: s.security.access, Memory: s.memory, Log: log}
	apiConfig.QualifyNames, apiConfig.TestIssuer, apiConfig.Health = c.QualifyNames, s.security.testIssuer, s.node.Health
	apiConfig.Secrets = s.security.secrets
	if s.managesJobs() && !s.release.Dev {
		apiConfig.Reserve = openReserve(c, log)
	}
	front.Address = c.Listen
	serve := func(jobs deploy.Controller, dispatch router.Dispatch) (*deploy.API, error) {
		apiConfig := apiConfig
		var err error
		if apiConfig.Invoke, err = httpio.NewHandler(front, dispatch); err != nil {
			return nil, err
		}
		return deploy.New(apiConfig, jobs)
	}
	var handler http.Handler
	endStreams := func() {}
	switch l := s.node.leads; {
	case l != nil:
		l.standby = l.newStandby(apiConfig)
		l.serve = func(jobs *jobmanager.Manager) (*deploy.API, error) { return serve(jobs, jobs.Call) }
		handler, endStreams = forward.NewHolder(l, s.memory, front.MaxBody, front.ReadTimeout, front.Hold), l.endStreams
	case s.node.Controller == nil:
		handler = deploy.Status(apiConfig, s.node.Ready)
	default:
		api, err := serve(s.node.Controller, s.node.Dispatch)
		if err != nil {
			return err
		}
		handler, endStreams = api, api.EndStreams
	}
	if s.control, err = listener.Listen(c.Listen, handler, log); err != nil {
		return portFailure(err, c.Listen, "--listen")
	}
	s.control.OnShutdown(endStreams)
	if l := s.node.leads; l != nil {
		l.control = s.control.Addr()
		l.warnIfUnreachable()
	}
	return nil
}

// Run serves until ctx is done. It drains the listeners first, while the roles can still finish
// open requests, and then the roles, which take a final checkpoint. Before that, a TaskManager may
// keep serving until its replacement has taken over.
func (s *Server) Run(ctx context.Context) error {
	attributes := []any{"control", s.Addr()}
	if s.dataPlane != nil {
		attributes = append(attributes, "data_plane", s.release.DataPlane)
	}
	attributes = append(attributes, "data", s.config.Data)
	if s.node.RPC != "" {
		attributes = append(attributes, "rpc", s.node.RPC)
	}
	attributes = append(attributes, s.isolation.attributes()...)
	s.log.Info("server is listening", attributes...)
	roles, endRoles := context.WithCancel(context.WithoutCancel(ctx))
	defer endRoles()
	all, failure := errgroup.WithContext(roles)
	all.Go(func() error { return s.node.Run(roles) })
	if a := s.security.access; a != nil {
		all.Go(func() error { a.Store.Run(roles, s.log); return nil })
		if retention := s.config.Security.AuditLifetime(); retention > 0 && s.managesJobs() {
			all.Go(func() error { a.Store.Audit().Expire(roles, retention, s.log); return nil })
		}
	}
	all.Go(func() error { return s.memory.Run(roles) })
	all.Go(func() error { s.isolation.keepWarning(roles, s.log); return nil })
	all.Go(func() error { s.telemetry.Run(roles); return nil })
	all.Go(func() error {
		defer endRoles()
		front, stop := context.WithCancel(context.WithoutCancel(ctx))
		defer stop()
		defer context.AfterFunc(ctx, func() {
			if s.node.handOver != nil {
				s.node.handOver(failure)
			}
			stop()
		})()
		defer context.AfterFunc(failure, stop)() // roles that fail take the listeners with them
		listeners, front := errgroup.WithContext(front)
		listeners.Go(func() error { return s.control.Run(front) })
		if s.dataPlane != nil {
			listeners.Go(func() error { return s.dataPlane.Run(front) })
		}
		if s.profile != nil {
			listeners.Go(func() error { return s.profile.Run(front) })
		}
		err := listeners.Wait()
		s.telemetry.Flush()
		return err
	})
	if err := all.Wait(); err != nil {
		return err
	}
	s.log.Info("server has drained")
	return nil
}

// Close releases everything that Open acquired. Call it once, after Run or instead of it.
func (s *Server) Close() error {
	var errs []error
	// Run has closed the listeners already when it was called.
	if s.control != nil {
		_ = s.control.Close()
	}
	if s.dataPlane != nil {
		_ = s.dataPlane.Close()
	}
	if s.profile != nil {
		_ = s.profile.Close()
	}
	if s.node != nil && s.node.Close != nil {
		errs = append(errs, s.node.Close())
	}
	if s.security.closeStorage != nil {
		errs = append(errs, s.security.closeStorage())
	}
	if s.redis != nil {
		errs = append(errs, s.redis.Close())
	}
	if s.telemetry != nil {
		s.telemetry.Close()
	}
	if s.broker != nil {
		s.broker.Close()
	}
	return errors.Join(append(errs, s.lock.Close())...)
}

// defaultKafka returns the cluster of --kafka, and checks that its certificates are usable.
func defaultKafka(env hostenv.Env, c *config.Config) (functions.Cluster, error) {
	if c.Kafka == "" {
		return functions.Cluster{}, nil
	}
	broker, err := c.KafkaSecurity.Cluster(env, c.Kafka)
	if err != nil {
		return broker, err
	}
	client, err := kafkaio.OpenClient(broker, env.Expand, nil)
	if err != nil {
		return broker, fmt.Errorf("configuration: %w", err)
	}
	client.Close()
	return broker, nil
}
