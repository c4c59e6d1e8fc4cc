package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
)

const certificateUse = attribute.Key("use")

// Metrics returns the definitions of the metrics of a process's leadership and certificates.
func Metrics() []telemetry.Metric {
	return []telemetry.Metric{
		{Name: "weir.jobmanager.leader", Kind: telemetry.Gauge, Help: "1 on a single server or leading JobManager that has loaded its jobs, and 0 on any other JobManager."},
		{Name: "weir.certificate.expiry.timestamp", Kind: telemetry.Gauge, Unit: "s", Attributes: []string{string(certificateUse)},
			Help: "Unix time at which the process's certificate for https, cluster, kafka, etcd or redis expires, or one of its issuers if that is earlier."},
	}
}

// alertMetrics are the metrics of a job that the chart's alert rules use.
var alertMetrics = []string{
	"weir.job.state", "weir.job.stalled", "weir.job.numRestarts", "weir.job.numTaskManagerLosses", "weir.job.processDeaths", "weir.ingress.lag", "weir.task.numDeadLetters",
	"weir.checkpoint.numberOfCompletedCheckpoints", "weir.checkpoint.numberOfFailedCheckpoints", "weir.checkpoint.storageUnavailable",
}

// omittedMetrics returns the names of the metrics that the settings turn off.
func omittedMetrics(c *config.Config) (names []string) {
	for _, m := range append(jobmanager.Metrics(), taskmanager.Metrics()...) {
		if c.MinimalJobMetrics && slices.Contains(m.Attributes, string(telemetry.Job)) && !slices.Contains(alertMetrics, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// observe registers the metrics of the process. Certificates are read again at each collection, so a
// renewal is visible without a restart.
func (s *Server) observe(w *Resources) {
	if s.telemetry.Meter == nil {
		return
	}
	set := telemetry.NewSet(s.telemetry.Meter, Metrics())
	leader, expiry := set.Gauge("weir.jobmanager.leader"), set.Gauge("weir.certificate.expiry.timestamp")
	certificates := ownCertificates(w)
	set.Observe(func(o metric.Observer) {
		if s.isLeader() {
			o.ObserveFloat64(leader, 1)
		} else if s.managesJobs() {
			o.ObserveFloat64(leader, 0)
		}
		for use, files := range certificates {
			if at := expiryOf(files.Client()); !at.IsZero() {
				o.ObserveFloat64(expiry, float64(at.Unix()), metric.WithAttributes(certificateUse.String(use)))
			}
		}
	})
}

// isLeader reports whether the process is in charge of the jobs. An elected JobManager that cannot
// load them is not, and has no metrics of jobs that could raise an alert.
func (s *Server) isLeader() bool {
	if l := s.node.leads; l != nil {
		return l.api.Load() != nil && l.jobs.Load().Ready(context.Background()) == nil
	}
	return s.node.Controller != nil && s.node.Controller.Ready(context.Background()) == nil
}

// ownCertificates returns the certificates that the server settings name, by their use.
func ownCertificates(w *Resources) map[string]*certs.Files {
	c, all := &w.Config, map[string]*certs.Files{}
	for use, spec := range map[string]*functions.TLS{
		"https":   {CA: c.Security.CA, Cert: c.Security.Cert, Key: c.Security.Key},
		"cluster": c.Member.TLS(),
		"kafka":   w.Broker.TLS,
		"etcd":    c.Member.Etcd.TLS(),
		"redis":   {CA: c.Redis.CA, Cert: c.Redis.Cert, Key: c.Redis.Key},
	} {
		if spec == nil || spec.Cert == "" {
			continue
		}
		// The components that use the files report their errors.
		if files, err := certs.OpenWithSecrets(spec, w.Secrets, slog.New(slog.DiscardHandler)); err == nil {
			all[use] = files
		}
	}
	return all
}

// expiryOf returns when the first of a configuration's certificates stops being valid, or the zero time.
func expiryOf(config *tls.Config) time.Time {
	var times []time.Time
	for _, pair := range config.Certificates {
		if chain, err := x509.ParseCertificates(slices.Concat(pair.Certificate...)); err == nil && len(chain) > 0 {
			times = append(times, chainExpiry(chain, config.RootCAs))
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// chainExpiry returns the end of the longest-lived path from a chain to one of roots. So other CAs
// in a bundle, such as the previous one after a rotation, do not matter. If there is no path, it
// considers only the chain itself.
func chainExpiry(chain []*x509.Certificate, roots *x509.CertPool) time.Time {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, issuer := range chain[1:] {
		options.Intermediates.AddCert(issuer)
	}
	var paths [][]*x509.Certificate
	if roots != nil {
		for _, at := range []time.Time{time.Now(), chain[0].NotBefore} { // the latter finds a CA that has expired
			options.CurrentTime = at
			found, _ := chain[0].Verify(options)
			paths = append(paths, found...)
		}
	}
	if len(paths) == 0 {
		paths = append(paths, chain)
	}
	var latest time.Time
	for _, path := range paths {
		first := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(latest) {
			latest = first.NotAfter
		}
	}
	return latest
}
