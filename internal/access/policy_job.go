package access

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"

	"github.com/weir-run/weir/functions"
)

// CheckJob returns an error for each resource of a bound job that the policy does not allow.
// namespaceOf returns the namespace of another job. Symbolic links, globs, URL templates and
// advertised brokers resolve later, so an adapter must also call Check for what it opens.
func (p Policy) CheckJob(job *functions.Job, namespaceOf func(job string) string) error {
	c := &jobChecker{policy: p}
	for i := range job.Ingresses {
		c.ingress(&job.Ingresses[i])
	}
	for _, out := range job.Egresses {
		c.cluster(out.Cluster)
		c.registry(out.Registry)
		c.check(WriteTopic, out.Topic)
		c.check(WriteTopic, out.Topics...)
		if out.AnyTopic {
			c.check(WriteTopic, "*")
		}
	}
	for _, module := range job.Modules {
		c.check(WriteTopic, module.DeadLetter)
	}
	for _, endpoint := range job.Endpoints() {
		c.url(strings.ReplaceAll(endpoint.URL, "{function.name}", "*"))
		c.tls(endpoint.TLS)
	}
	for _, service := range job.Services {
		c.url(service.URL)
		for _, value := range service.Headers {
			c.secrets(value)
		}
	}
	for _, hook := range job.Webhooks {
		c.secrets(hook.Secret)
	}
	for _, name := range job.After {
		// The error does not reveal whether the job exists, or in which namespace.
		if namespace := namespaceOf(name); namespace != job.Namespace && p.Check(Upstream, namespace) != nil {
			c.errs = append(c.errs, fmt.Errorf("%w: after: no job %q in this namespace or its %s", ErrForbidden, name, Upstream))
		}
	}
	return errors.Join(c.errs...)
}

type jobChecker struct {
	policy Policy
	errs   []error
}

// check skips empty names, which are unset fields.
func (c *jobChecker) check(kind Kind, names ...string) {
	for _, name := range names {
		if name != "" {
			c.errs = append(c.errs, c.policy.Check(kind, name))
		}
	}
}

func (c *jobChecker) ingress(in *functions.Ingress) {
	c.cluster(in.Cluster)
	c.registry(in.Registry)
	c.check(WriteTopic, in.Invalid.DeadLetter)
	if in.File != nil {
		c.check(File, in.File.Path)
	}
	if redis := in.Redis; redis != nil {
		c.check(Host, redis.Address)
		c.secrets(redis.Username, redis.Password)
		c.tls(redis.TLS)
	}
	if !in.Kafka() {
		return
	}
	for _, topic := range in.Topics {
		c.check(ReadTopic, topic.Topic)
		if topic.Pattern != "" {
			// The policy must allow every topic that starts with the pattern's literal prefix.
			prefix := ""
			if pattern, err := regexp.Compile(topic.Pattern); err == nil {
				prefix, _ = pattern.LiteralPrefix()
			}
			c.check(ReadTopic, prefix+"*")
		}
	}
}

// cluster allows the server's own cluster, where the topic patterns confine a job.
func (c *jobChecker) cluster(cluster functions.Cluster) {
	if cluster.Address != functions.EmbeddedCluster {
		for address := range strings.SplitSeq(cluster.Address, ",") {
			c.check(Broker, strings.TrimSpace(address))
		}
	}
	c.tls(cluster.TLS)
	if s := cluster.SASL; s != nil {
		c.secrets(s.Username, s.Password, s.JAAS, s.Token, s.ClientID, s.ClientSecret, s.Scope, s.Extensions,
			s.AccessKeyID, s.SecretAccessKey, s.SessionToken)
		c.url(s.TokenEndpoint)
		c.check(File, s.TokenEndpointCA)
	}
}

func (c *jobChecker) registry(r *functions.Registry) {
	if r != nil {
		c.url(r.URL)
		c.secrets(r.Username, r.Password)
		c.tls(r.TLS)
	}
}

func (c *jobChecker) tls(t *functions.TLS) {
	if t != nil {
		c.check(File, t.CA, t.Cert, t.Key)
		c.secrets(t.TruststorePassword, t.KeystorePassword, t.KeyPassword)
	}
}

func (c *jobChecker) secrets(values ...string) {
	for _, value := range values {
		_, err := functions.ResolveSecret(value, func(scheme, name string) (string, error) {
			c.check(Secret, scheme+":"+name)
			return "", nil
		})
		c.errs = append(c.errs, err)
	}
}

func (c *jobChecker) url(text string) {
	u, err := url.Parse(text)
	switch {
	case text == "":
	case err == nil && u.Scheme == "http":
		c.check(Host, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")))
	case err == nil && u.Scheme == "https":
		c.check(Host, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
	case err == nil && (u.Scheme == "file" || u.Scheme == "http+unix") && u.Host == "" && u.Path != "" && !strings.Contains(u.Path, ".."):
		c.check(File, u.Path)
	default:
		// The URL is omitted because it can contain a password.
		c.errs = append(c.errs, fmt.Errorf("%w: cannot check a URL against the namespace policy; use an absolute http, https, http+unix or file URL", ErrForbidden))
	}
}
