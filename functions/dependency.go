package functions

import "strings"

// Dependency is something outside Weir that a job uses, and that its namespace policy must allow.
type Dependency struct {
	Type DependencyType
	Name string
}

// DependencyType says how to read the name of a Dependency.
type DependencyType int

// The types of dependencies. The name of a topic or group may be a prefix followed by *.
const (
	UsesUnknown    DependencyType = iota // no policy allows it; the name says why it is unknown
	UsesHost                             // host:port
	UsesURL                              // an HTTP URL
	UsesFile                             // a path on the server
	UsesSecret                           // text with references; see ResolveSecret
	UsesBroker                           // host:port of a Kafka broker
	UsesReadTopic                        // a Kafka topic
	UsesWriteTopic                       // a Kafka topic
	UsesGroup                            // a Kafka consumer group
)

// Dependencies is a list that may have duplicates.
type Dependencies []Dependency

// Dependencies returns everything that the connector uses, except its dead-letter topic.
func (c Connector) Dependencies() Dependencies {
	kind, d, err := c.inspect()
	if err != nil {
		return Dependencies{{UsesUnknown, err.Error()}}
	}
	if in := c.Ingress; in != nil { // every kind has a cluster for its dead letters
		d.addCluster(in.Cluster)
		d.addRegistry(in.Registry)
	}
	if c.Egress != nil {
		d.addRegistry(c.Egress.Registry)
	}
	if kind.Uses != nil {
		kind.Uses(c, &d)
	}
	return d
}

// Add adds the names that are not empty.
func (d *Dependencies) Add(t DependencyType, names ...string) {
	for _, name := range names {
		if name != "" {
			*d = append(*d, Dependency{t, name})
		}
	}
}

// AddTLS adds the files and passwords of t, which may be nil.
func (d *Dependencies) AddTLS(t *TLS) {
	if t != nil {
		d.Add(UsesFile, t.CA, t.Cert, t.Key)
		d.Add(UsesSecret, t.References()...)
	}
}

func (d *Dependencies) addRegistry(r *Registry) {
	if r != nil {
		d.Add(UsesURL, r.URL)
		d.Add(UsesSecret, r.Username, r.Password)
		d.AddTLS(r.TLS)
	}
}

// addCluster omits the address of the server's own cluster, where topic patterns confine a job.
func (d *Dependencies) addCluster(c Cluster) {
	if !c.Kafka() {
		d.Add(UsesUnknown, notKafka)
	}
	if c.Address != EmbeddedCluster {
		for address := range strings.SplitSeq(c.Address, ",") {
			d.Add(UsesBroker, strings.TrimSpace(address))
		}
	}
	d.AddTLS(c.TLS)
	s := c.SASL
	if s == nil {
		return
	}
	d.Add(UsesSecret, s.References()...) // includes a token file
	if !strings.HasPrefix(s.TokenEndpoint, "file:") {
		d.Add(UsesURL, s.TokenEndpoint)
	}
	d.Add(UsesFile, s.TokenEndpointCA)
	// A JAAS line can name a token endpoint. ParseJob splits it into fields, but a job in JSON may not.
	if s.Mechanism == oauthBearer && s.JAAS != "" && !oneReference(s.JAAS) {
		d.Add(UsesUnknown, "cannot check sasl.jaas against the namespace policy; use one reference to the whole line, or separate fields")
	}
}

// oneReference reports whether text is a single reference and nothing else.
func oneReference(text string) bool {
	return strings.HasPrefix(text, "${") && strings.Index(text, "}") == len(text)-1
}
