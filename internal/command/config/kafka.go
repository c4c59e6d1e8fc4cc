package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
)

// KafkaSecurity holds the TLS and SASL settings for --kafka, with references unresolved. Their names
// follow Kafka's client properties, with "kafka-" in front and '-' for '.'.
type KafkaSecurity struct {
	protocol             string // never empty: accessOf fills in the default
	tls                  functions.TLS
	sasl                 functions.SASL
	truststore, keystore string
}

// The settings of KafkaSecurity.
const (
	keyProtocol   = "kafka-security-protocol"
	keyMechanism  = "kafka-sasl-mechanism"
	keyUsername   = "kafka-sasl-username"
	keyPassword   = "kafka-sasl-password"
	keyCA         = "kafka-ssl-ca-location"
	keyCert       = "kafka-ssl-certificate-location"
	keyKey        = "kafka-ssl-key-location"
	keyTruststore = "kafka-ssl-truststore-location"
	keyKeystore   = "kafka-ssl-keystore-location"
	keyServerName = "kafka-ssl-server-name"
)

// Kafka's security protocols.
const (
	protocolPlain     = "PLAINTEXT"
	protocolTLS       = "SSL"
	protocolSASL      = "SASL_PLAINTEXT"
	protocolSASLOnTLS = "SASL_SSL"
)

func protocols() []string {
	return []string{protocolPlain, protocolTLS, protocolSASL, protocolSASLOnTLS}
}

// accessSetting ties a flag to a field of KafkaSecurity.
type accessSetting struct {
	key    string
	value  *string
	field  string // its name in the errors of SASL.Check
	secret bool   // it must be a reference
	usage  string
}

func (a *KafkaSecurity) settings() []accessSetting {
	const oauth = "kafka-sasl-oauthbearer-"
	t, s := &a.tls, &a.sasl
	return []accessSetting{
		{keyProtocol, &a.protocol, "", false, alternatives(protocols()) + " (default SASL_SSL with credentials, SSL with certificates, otherwise PLAINTEXT)"},
		{keyMechanism, &s.Mechanism, "mechanism", false, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM"},
		{keyUsername, &s.Username, "username", false, "user name for PLAIN or SCRAM"},
		{keyPassword, &s.Password, "password", true, "password for PLAIN or SCRAM"},
		{"kafka-sasl-jaas-config", &s.JAAS, "jaas", true, "JAAS line of a Java client"},
		{oauth + "token", &s.Token, "token", true, "OAuth access token"},
		{oauth + "token-endpoint-url", &s.TokenEndpoint, "tokenEndpoint", false, "URL that issues OAuth tokens for client credentials"},
		{oauth + "ca-location", &s.TokenEndpointCA, "tokenEndpointCA", false, "PEM file of the token endpoint's CA (default: the system's CAs)"},
		{oauth + "client-id", &s.ClientID, "clientId", false, "OAuth client ID"},
		{oauth + "client-secret", &s.ClientSecret, "clientSecret", true, "OAuth client secret"},
		{oauth + "scope", &s.Scope, "scope", false, "OAuth scopes, separated by spaces"},
		{oauth + "audience", &s.Audience, "audience", false, "audience of the requested OAuth token, for providers such as Auth0"},
		{oauth + "extensions", &s.Extensions, "extensions", false, "SASL extensions, as name=value,name=value"},
		{keyCA, &t.CA, "", false, "PEM file of the brokers' CA (default: the system's CAs)"},
		{keyCert, &t.Cert, "", false, "PEM file of the client certificate"},
		{keyKey, &t.Key, "", false, "PEM file of the client key"},
		{keyServerName, &t.ServerName, "", false, "host name in the brokers' certificates, if it differs from their address"},
		{keyTruststore, &a.truststore, "", false, "JKS or PKCS#12 file of the brokers' CA"},
		{"kafka-ssl-truststore-password", &t.TruststorePassword, "", true, "truststore password"},
		{keyKeystore, &a.keystore, "", false, "JKS or PKCS#12 file of the client certificate and key"},
		{"kafka-ssl-keystore-password", &t.KeystorePassword, "", true, "keystore password"},
		{"kafka-ssl-key-password", &t.KeyPassword, "", true, "password of a PKCS#8 key, or of a JKS key if it differs"},
	}
}

// KafkaFlags declares the flags of KafkaSecurity.
func KafkaFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("access", pflag.ContinueOnError)
	for _, setting := range new(KafkaSecurity).settings() {
		if setting.secret {
			setting.usage += ", as ${env:NAME} or ${file:PATH}"
		}
		flags.String(setting.key, "", setting.usage)
	}
	return flags
}

// accessOf reads and checks the settings. Credentials are sent without TLS only if the protocol
// is explicitly SASL_PLAINTEXT.
func accessOf(value func(key string) string) (KafkaSecurity, error) {
	var a KafkaSecurity
	keys := map[string]string{}
	for _, setting := range a.settings() {
		*setting.value, keys[setting.field] = value(setting.key), setting.key
		if setting.secret && *setting.value != "" && !isReference(*setting.value) {
			return a, literalSecretError(setting.key)
		}
	}
	a.sasl.Mechanism = strings.ToUpper(a.sasl.Mechanism)
	sasl, tls := a.sasl != functions.SASL{}, a.tls != functions.TLS{} || a.truststore+a.keystore != ""
	switch {
	case a.protocol != "":
		a.protocol = strings.ToUpper(a.protocol)
	case sasl:
		a.protocol = protocolSASLOnTLS
	case tls:
		a.protocol = protocolTLS
	default:
		a.protocol = protocolPlain
	}
	switch {
	case !slices.Contains(protocols(), a.protocol):
		return a, usererr.New(fmt.Sprintf("configuration: %s is %q; use %s", keyProtocol, a.protocol, alternatives(protocols())))
	case tls && !a.usesTLS():
		return a, usererr.New(fmt.Sprintf("configuration: %s is %s, but TLS settings are present", keyProtocol, a.protocol),
			"remove kafka-ssl-..., or use "+protocolTLS+" or "+protocolSASLOnTLS)
	case sasl && !a.usesSASL():
		return a, usererr.New(fmt.Sprintf("configuration: %s is %s, but SASL settings are present", keyProtocol, a.protocol),
			"remove kafka-sasl-..., or use "+protocolSASLOnTLS)
	case (a.tls.Cert == "") != (a.tls.Key == ""):
		return a, usererr.New("configuration: one of "+keyCert+" and "+keyKey+" is missing", "set both, or neither")
	case a.truststore != "" && a.tls.CA != "":
		return a, usererr.New("configuration: "+keyTruststore+" and "+keyCA+" are both set", "remove one of them")
	case a.keystore != "" && a.tls.Cert != "":
		return a, usererr.New("configuration: "+keyKeystore+" and "+keyCert+" are both set", "remove one of them")
	case !a.usesSASL():
		return a, nil
	}
	a.sasl.Trusted = true
	if strings.Contains(a.sasl.TokenEndpoint, "${") {
		return a, nil // checked by cluster, once the URL is known
	}
	if err := a.sasl.Check(func(field string) string { return keys[field] }); err != nil {
		return a, usererr.New("configuration: "+err.Error(), "see docs/reference/kafka.md#authentication")
	}
	return a, nil
}

// alternatives is a list for people.
func alternatives(words []string) string {
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

func (a *KafkaSecurity) usesTLS() bool  { return strings.HasSuffix(a.protocol, protocolTLS) }
func (a *KafkaSecurity) usesSASL() bool { return strings.HasPrefix(a.protocol, "SASL") }

// addTo adds the non-empty settings to values.
func (a *KafkaSecurity) addTo(values map[string]any) {
	for _, setting := range a.settings() {
		if *setting.value != "" {
			values[setting.key] = *setting.value
		}
	}
}

// Cluster combines an address with a. It resolves references in names. Credentials stay
// references, but are looked up once so that a mistake shows at startup.
func (a KafkaSecurity) Cluster(env hostenv.Env, address string) (functions.Cluster, error) {
	c, t := functions.Cluster{Address: address}, &a.tls
	t.CA, t.Cert, t.Key = cmp.Or(t.CA, a.truststore), cmp.Or(t.Cert, a.keystore), cmp.Or(t.Key, a.keystore)
	files := []*string{&t.CA, &t.Cert, &t.Key, &a.sasl.TokenEndpointCA}
	for _, field := range append(files, &t.ServerName, &a.sasl.TokenEndpoint) {
		value, err := env.Expand(*field)
		if err != nil {
			return c, fmt.Errorf("configuration: %w", err)
		}
		*field = value
	}
	for _, file := range files {
		if *file != "" {
			*file = env.Abs(*file)
		}
	}
	if a.usesTLS() {
		c.TLS = t
	}
	if a.usesSASL() {
		if _, err := a.sasl.Resolve(env.Expand); err != nil {
			return c, fmt.Errorf("configuration: %w", err)
		}
		c.SASL = &a.sasl
	}
	return c, nil
}

// ConnectionHint returns the hint that a command prints for a connection error.
func ConnectionHint(m kafkaio.Misfit) string {
	switch m {
	case kafkaio.Untrusted:
		return "pass the broker's CA with --" + keyCA + " or --" + keyTruststore
	case kafkaio.WrongName:
		return "connect to a name that is in the certificate, or pass that name with --" + keyServerName
	case kafkaio.NotValid:
		return "renew the broker's certificate, and check the clocks of both machines"
	case kafkaio.NoTLS, kafkaio.Silent:
		return "connect to the broker's TLS port, or use --" + keyProtocol + " " + protocolPlain + " (" + protocolSASL + " with credentials)"
	case kafkaio.ClientRefused:
		return "pass a client certificate with --" + keyCert + " and --" + keyKey + ", or with --" + keyKeystore
	case kafkaio.WantsTLS:
		return "use --" + keyProtocol + " " + protocolTLS + " (" + protocolSASLOnTLS + " with credentials) and --" + keyCA
	case kafkaio.WantsSASL:
		return "set --" + keyMechanism + " and its credentials, such as --" + keyUsername + " and --" + keyPassword
	case kafkaio.WrongPassword:
		return "check --" + keyMechanism + " and the credentials, such as --" + keyUsername + " and --" + keyPassword
	case kafkaio.NoMechanism:
		return "choose another --" + keyMechanism + ", or connect to the broker's SASL port"
	case kafkaio.NoCredentials:
		return "check the --kafka-sasl-... settings and the identity provider; for AWS_MSK_IAM, the AWS credentials and AWS_REGION"
	}
	panic(fmt.Sprintf("weir: unknown misfit %d", m))
}

// KafkaFromFlags reads KafkaFlags for a command that has no configuration file.
func KafkaFromFlags(env hostenv.Env, flags *pflag.FlagSet) (KafkaSecurity, error) {
	return accessOf(func(key string) string { return flagOrVariable(env, flags, key) })
}
