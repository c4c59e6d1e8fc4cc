package functions

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// clientProperties is what Kafka's own client properties say, as far as Weir has a word for it.
type clientProperties struct {
	servers     string
	group       string
	reset       string
	compression string
	txnTimeout  time.Duration
	protocol    string
	tls         TLS
	sasl        SASL
	jaas        value
	at          place // of the properties field
}

// withoutEffect are client properties that tune Kafka's Java client. They are taken with a warning, so that a module.yaml
// written for StateFun stays as it is; a property that would change what a job does, and is not listed, is refused.
var withoutEffect = setOf(
	"acks", "allow.auto.create.topics", "auto.commit.interval.ms", "batch.size", "buffer.memory", "check.crcs",
	"client.dns.lookup", "client.id", "client.rack", "connections.max.idle.ms", "default.api.timeout.ms",
	"delivery.timeout.ms", "enable.auto.commit", "enable.idempotence", "fetch.max.bytes", "fetch.max.wait.ms",
	"fetch.min.bytes", "flink.partition-discovery.interval-millis", "heartbeat.interval.ms", "key.deserializer",
	"key.serializer", "linger.ms", "max.block.ms", "max.in.flight.requests.per.connection",
	"max.partition.fetch.bytes", "max.poll.interval.ms", "max.poll.records", "max.request.size", "metadata.max.age.ms",
	"partition.assignment.strategy", "receive.buffer.bytes", "reconnect.backoff.max.ms", "reconnect.backoff.ms",
	"request.timeout.ms", "retries", "retry.backoff.max.ms", "retry.backoff.ms", "send.buffer.bytes",
	"session.timeout.ms", "socket.connection.setup.timeout.max.ms", "socket.connection.setup.timeout.ms",
	"ssl.enabled.protocols", "ssl.protocol", "value.deserializer", "value.serializer",
	"sasl.login.connect.timeout.ms", "sasl.login.read.timeout.ms", "sasl.login.refresh.buffer.seconds",
	"sasl.login.refresh.min.period.seconds", "sasl.login.refresh.window.factor", "sasl.login.refresh.window.jitter",
	"sasl.login.retry.backoff.max.ms", "sasl.login.retry.backoff.ms", "sasl.oauthbearer.header.urlencode",
	"sasl.oauthbearer.scope.claim.name", "sasl.oauthbearer.sub.claim.name",
)

func setOf(names ...string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// clientProperties reads a list of one-pair mappings, as StateFun writes it, or one mapping.
func (p *parsing) clientProperties(v value) *clientProperties {
	c := &clientProperties{at: v.at}
	readers := c.readers(p)
	for _, property := range p.pairs(v) {
		switch read, v := readers[property.name], property.value; {
		case read != nil:
			read(v)
		case withoutEffect[property.name]:
			p.warn(v, "property %s has no effect here", property.name)
		default:
			v.problem(didYouMean(property.name, slices.Sorted(maps.Keys(readers))), "property %s is not supported", property.name)
		}
	}
	c.tls.Key = c.tls.Cert
	p.jaas(c.jaas, &c.sasl)
	if c.tls != (TLS{}) && !strings.HasSuffix(c.protocol, "SSL") {
		p.warn(v, "ssl.* properties are ignored unless security.protocol is SSL or SASL_SSL")
	}
	if (c.sasl != SASL{} || c.jaas.present()) && !strings.HasPrefix(c.protocol, "SASL") {
		p.warn(v, "sasl.* properties are ignored unless security.protocol is SASL_SSL or SASL_PLAINTEXT")
	}
	return c
}

// readers returns a function for each supported property that stores its value in c.
func (c *clientProperties) readers(p *parsing) map[string]func(value) {
	text := func(field *string) func(value) { return func(v value) { *field = v.text("") } }
	secret := func(field *string) func(value) { return func(v value) { *field = v.secret() } }
	storeType := func(v value) { expect(v, "", "PEM", "JKS", "PKCS12") }
	return map[string]func(value){
		"bootstrap.servers":      text(&c.servers),
		"group.id":               text(&c.group),
		"auto.offset.reset":      text(&c.reset),
		"compression.type":       text(&c.compression),
		"transaction.timeout.ms": func(v value) { c.txnTimeout = convert(v, 0, parseMillis) },
		"isolation.level":        func(v value) { expect(v, "Weir reads committed records only", "read_committed") },
		"security.protocol":      func(v value) { c.protocol = expect(v, "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL") },

		"sasl.mechanism":   func(v value) { c.sasl.Mechanism = expect(v, "", saslMechanisms...) },
		"sasl.jaas.config": func(v value) { c.jaas = v },

		"sasl.login.callback.handler.class":                 standardClass,
		"sasl.client.callback.handler.class":                standardClass,
		"sasl.oauthbearer.jwt.retriever.class":              standardClass,
		"sasl.oauthbearer.token.endpoint.url":               text(&c.sasl.TokenEndpoint),
		"sasl.oauthbearer.client.credentials.client.id":     secret(&c.sasl.ClientID),
		"sasl.oauthbearer.client.credentials.client.secret": secret(&c.sasl.ClientSecret),
		"sasl.oauthbearer.scope":                            secret(&c.sasl.Scope),

		"ssl.truststore.location": text(&c.tls.CA),
		"ssl.truststore.password": func(v value) { c.tls.TruststorePassword = p.password(v) },
		"ssl.truststore.type":     storeType,
		"ssl.keystore.location":   text(&c.tls.Cert),
		"ssl.keystore.password":   secret(&c.tls.KeystorePassword),
		"ssl.keystore.type":       storeType,
		"ssl.key.password":        secret(&c.tls.KeyPassword),
		"ssl.endpoint.identification.algorithm": func(v value) {
			expect(v, "Weir always verifies the broker's host name; set tls.serverName if it differs", "https")
		},
	}
}

// standardClass accepts the Java classes whose work Weir does itself.
func standardClass(v value) {
	standard := []string{
		"OAuthBearerLoginCallbackHandler", "JaasClientOauthLoginCallbackHandler", "IAMClientCallbackHandler",
		"DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever",
	}
	if class, ok := v.scalar(); ok && !slices.Contains(standard, simpleClassName(class)) {
		v.problem("use client credentials, a token file or AWS_MSK_IAM; see docs/reference/kafka.md#authentication",
			"Weir cannot run the Java class %q", class)
	}
}

// expect reads text that must be one of allowed, without regard to case, and returns the allowed spelling.
func expect(v value, fix string, allowed ...string) string {
	text, ok := v.scalar()
	if !ok {
		return ""
	}
	for _, word := range allowed {
		if strings.EqualFold(text, word) {
			return word
		}
	}
	if fix == "" {
		fix = "use one of " + strings.Join(allowed, ", ")
	}
	v.problem(fix, "%q is not supported", text)
	return ""
}

func parseMillis(text string) (time.Duration, error) {
	n, err := strconv.ParseUint(text, 10, 31) // Kafka's own type is a 32-bit integer
	if err != nil {
		return 0, fmt.Errorf("%q is not a number of milliseconds", text)
	}
	return time.Duration(n) * time.Millisecond, nil
}
