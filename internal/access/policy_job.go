package access

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

const (
	maxViolations = 20
	markerTopic   = "weir-markers"
)

// CheckJob returns an error for each resource of a bound job that the policy does not allow.
// Checking the specification is sufficient because no adapter follows a redirect, and a function
// cannot choose a host or topic that its job does not declare.
func (p Policy) CheckJob(job *functions.Job, env Environment) error {
	c := &jobChecker{policy: p, job: job, Environment: env}
	if job.KafkaPrefix != "" && job.KafkaPrefix != env.KafkaPrefix {
		c.check(WriteTopic, job.KafkaPrefix+"*")
		c.check(Group, job.KafkaPrefix+"*")
	}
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
	// Even the default dead-letter topic is checked: a deleted job of another namespace may have used it.
	for _, module := range job.Modules {
		c.deadLetterTopic(module.DeadLetter)
	}
	for _, endpoint := range job.Endpoints() {
		c.url(strings.ReplaceAll(endpoint.URL, functions.NamePlaceholder, "*"))
		if endpoint.TLS != nil {
			t := *endpoint.TLS
			for _, path := range []*string{&t.CA, &t.Cert, &t.Key} {
				if *path != "" && !filepath.IsAbs(*path) {
					*path = filepath.Join(env.SecretsDir, *path)
				}
			}
			c.tls(&t)
		}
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
	return errors.Join(c.errs...)
}

type jobChecker struct {
	Environment
	policy Policy
	job    *functions.Job
	errs   []error
}

// check skips empty names, which are unset fields.
func (c *jobChecker) check(kind Kind, names ...string) {
	for _, name := range names {
		switch {
		case name == "":
		case (kind == ReadTopic || kind == WriteTopic || kind == Group) && (slices.Contains(c.OwnTopics, name) || strings.HasSuffix(name, markerTopic)):
			c.report(fmt.Errorf("%w: %.256q is reserved for Weir; choose another name", ErrForbidden, name))
		default:
			c.report(c.policy.Check(kind, name))
		}
	}
}

func (c *jobChecker) report(err error) {
	if err != nil && len(c.errs) < maxViolations && !slices.ContainsFunc(c.errs, func(e error) bool { return e.Error() == err.Error() }) {
		c.errs = append(c.errs, err)
	}
}

// deadLetterTopic checks a topic unless the job stores its dead letters with its checkpoints.
func (c *jobChecker) deadLetterTopic(topic string) {
	if c.job.UsesKafka() {
		c.check(WriteTopic, topic)
	}
}

func (c *jobChecker) ingress(in *functions.Ingress) {
	c.cluster(in.Cluster)
	c.registry(in.Registry)
	c.deadLetterTopic(in.Invalid.DeadLetter)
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
	c.check(Group, in.Group)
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
	if cluster.SASL != nil {
		c.sasl(cluster.SASL)
	}
}

func (c *jobChecker) sasl(s *functions.SASL) {
	c.secrets(s.References()...) // includes a token file
	if !strings.HasPrefix(s.TokenEndpoint, "file:") {
		c.url(s.TokenEndpoint)
	}
	c.check(File, s.TokenEndpointCA)
	// A JAAS line can name a token endpoint. ParseJob splits it into fields, but a job in JSON may not.
	whole := strings.HasPrefix(s.JAAS, "${") && strings.Index(s.JAAS, "}") == len(s.JAAS)-1
	if s.Mechanism == "OAUTHBEARER" && s.JAAS != "" && !whole {
		c.report(fmt.Errorf("%w: cannot check sasl.jaas against the namespace policy; use one reference to the whole line, or separate fields", ErrForbidden))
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
			if scheme == "file" && c.SecretsDir != "" {
				name = strings.TrimPrefix(name, strings.TrimSuffix(filepath.Clean(c.SecretsDir), "/")+"/")
			}
			c.check(Secret, scheme+":"+name)
			return "", nil
		})
		if err != nil {
			c.report(fmt.Errorf("%w: %w", ErrInvalid, err))
		}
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
	case err == nil && (u.Scheme == "http+unix" || u.Scheme == "https+unix") && u.Host == "" && u.Path != "" && !strings.Contains(u.Path, ".."):
		c.check(File, u.Path)
	default:
		// The URL is omitted because it can contain a password.
		c.report(fmt.Errorf("%w: cannot check a URL against the namespace policy; use an absolute http, https, http+unix or https+unix URL", ErrForbidden))
	}
}
