package functions

import (
	"cmp"
	"strings"
)

const addressHint = `use a comma-separated list of host:port, or "embedded" for the server's own cluster`

// cluster reads how to connect to Kafka. Weir's own fields override Kafka client properties.
func (p *parsing) cluster(o *object) (Cluster, *clientProperties) {
	properties := p.clientProperties(o.field("properties").doc("Kafka client properties. Weir's own fields take precedence."))
	address := o.field("address").
		doc("Comma-separated `host:port`, or `embedded` for the server's cluster. Default: `bootstrap.servers`.")
	c := Cluster{Address: address.text(properties.servers), TLS: p.tls(o.field("tls")), SASL: p.sasl(o.field("sasl"))}
	if c.Address == "" && !address.present() {
		address.problem(addressHint, "address is missing")
	}
	if c.TLS == nil && strings.HasSuffix(properties.protocol, "SSL") {
		c.TLS = &properties.tls
		p.found.source.places[joinPath(o.path, "tls")] = properties.at
	}
	if c.SASL == nil && strings.HasPrefix(properties.protocol, "SASL") {
		c.SASL = &properties.sasl
		p.found.source.places[joinPath(o.path, "sasl")] = properties.at
	}
	return c, properties
}

func (p *parsing) tls(v value) *TLS {
	v.doc("`true`, or the certificates to use.")
	enabled, isBool := v.boolean()
	if enabled {
		return &TLS{}
	}
	if isBool || !v.present() {
		return nil
	}
	o := v.object()
	file := func(name string, store value) string {
		pem := o.field(name)
		if pem.present() && store.present() {
			pem.problem("remove one of them", "%s and %s are both set", name, store.name)
		}
		return cmp.Or(pem.text(""), store.text(""))
	}
	truststore, keystore := o.field("truststore"), o.field("keystore")
	t := &TLS{
		CA:                 file("ca", truststore),
		Cert:               file("cert", keystore),
		Key:                file("key", keystore),
		ServerName:         o.field("serverName").text(""),
		TruststorePassword: p.password(o.field("truststorePassword")),
		KeystorePassword:   o.field("keystorePassword").secret(),
		KeyPassword:        o.field("keyPassword").secret(),
	}
	o.done()
	return t
}

func (p *parsing) sasl(v value) *SASL {
	if !v.doc("Authentication. With `embedded`, `tls` and `sasl` default to the server's.").present() {
		return nil
	}
	o := v.object()
	s := &SASL{Mechanism: strings.ToUpper(o.required("mechanism", "use one of "+strings.Join(saslMechanisms, ", ")).text(""))}
	var line value
	for _, field := range s.fields() {
		switch v := o.field(field.name); {
		case field.value == &s.JAAS:
			line = v
		case field.value == &s.Password:
			s.Password = p.password(v)
		case field.kind == plainField:
			*field.value = v.text("")
		default:
			*field.value = v.secret()
		}
	}
	p.jaas(line, s)
	o.done()
	return s
}

// jaas reads a JAAS line into s. A reference to a whole line is kept for SASL.Resolve.
func (p *parsing) jaas(v value, s *SASL) {
	line := strings.TrimSpace(v.secret())
	if line == "" || oneReference(line) {
		s.JAAS = line
		return
	}
	if err := s.applyJAAS(line); err != nil {
		v.problem("see docs/reference/kafka.md#authentication", "%s: %v", v.name, err)
	}
	p.warnIfLiteral(v, s.Password)
}

// password reads a password that may be a literal.
func (p *parsing) password(v value) string {
	text := v.secret()
	p.warnIfLiteral(v, text)
	return text
}

func (p *parsing) warnIfLiteral(v value, password string) {
	if literal(password) {
		p.warn(v, "this password will be stored in plain text; "+useReference)
	}
}
