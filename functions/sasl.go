package functions

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions/internal/jaas"
)

// SASL says how to log in to a Kafka cluster. Credentials are references, ${env:NAME} or
// ${file:PATH}, that are resolved for each connection, so their values are never stored.
type SASL struct {
	Mechanism string `json:"mechanism"` // PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM
	Username  string `json:"username"`
	Password  string `json:"password"`
	// DelegationToken marks a SCRAM username and password as the ID and HMAC of a delegation token.
	DelegationToken bool `json:"delegationToken,omitempty"`
	// JAAS refers to a whole sasl.jaas.config line, whose options fill the fields that are empty.
	JAAS string `json:"jaas,omitempty"`

	// OAUTHBEARER uses Token, or gets one from TokenEndpoint with the client credentials grant.
	Token           string `json:"token,omitempty"`
	TokenEndpoint   string `json:"tokenEndpoint,omitempty"`   // a file: URL names a token file
	TokenEndpointCA string `json:"tokenEndpointCA,omitempty"` // PEM file; defaults to the system's CAs
	ClientID        string `json:"clientId,omitempty"`
	ClientSecret    string `json:"clientSecret,omitempty"`
	Scope           string `json:"scope,omitempty"`
	Audience        string `json:"audience,omitempty"`
	Extensions      string `json:"extensions,omitempty"` // comma-separated name=value

	// AWS_MSK_IAM signs with these keys.
	AccessKeyID     string `json:"accessKeyId,omitempty"`
	SecretAccessKey string `json:"secretAccessKey,omitempty"`
	SessionToken    string `json:"sessionToken,omitempty"`

	// Trusted marks settings of the process itself, which a job cannot forge because the field is
	// never decoded. Only these may use the process's AWS identity, or a token endpoint on another
	// host without TLS, such as a cloud metadata service.
	Trusted bool `json:"-"`
}

const (
	oauthBearer = "OAUTHBEARER"
	awsMSKIAM   = "AWS_MSK_IAM"
)

var (
	passwordMechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}
	saslMechanisms     = slices.Concat(passwordMechanisms, []string{oauthBearer, awsMSKIAM})
)

type fieldKind uint8

const (
	plainField    fieldKind = iota // references are resolved when module.yaml is read
	identityField                  // references are resolved when connecting
	secretField                    // likewise, and the value must not be stored
)

// saslField describes one text field of SASL.
type saslField struct {
	name       string // in module.yaml
	value      *string
	kind       fieldKind
	mechanisms []string
	options    []string // its names in a JAAS line: Kafka's, then Strimzi's
}

func (s *SASL) fields() []saslField {
	oauth, iam := []string{oauthBearer}, []string{awsMSKIAM}
	return []saslField{
		{"username", &s.Username, identityField, passwordMechanisms, []string{"username"}},
		{"password", &s.Password, secretField, passwordMechanisms, []string{"password"}},
		{"jaas", &s.JAAS, secretField, saslMechanisms, nil},
		{"token", &s.Token, secretField, oauth, []string{"oauth.access.token"}},
		{"tokenEndpoint", &s.TokenEndpoint, plainField, oauth, []string{"oauth.token.endpoint.uri"}},
		{"tokenEndpointCA", &s.TokenEndpointCA, plainField, oauth, []string{"ssl.truststore.location", "oauth.ssl.truststore.location"}},
		{"clientId", &s.ClientID, identityField, oauth, []string{"clientId", "oauth.client.id"}},
		{"clientSecret", &s.ClientSecret, secretField, oauth, []string{"clientSecret", "oauth.client.secret"}},
		{"scope", &s.Scope, identityField, oauth, []string{"scope", "oauth.scope"}},
		{"audience", &s.Audience, identityField, oauth, []string{"oauth.audience"}},
		{"extensions", &s.Extensions, identityField, oauth, nil},
		{"accessKeyId", &s.AccessKeyID, identityField, iam, nil},
		{"secretAccessKey", &s.SecretAccessKey, secretField, iam, nil},
		{"sessionToken", &s.SessionToken, secretField, iam, nil},
	}
}

// withTokenFile returns a copy in which a file: endpoint has become a reference, so that the
// limits on a job's references apply to it.
func (s *SASL) withTokenFile() *SASL {
	c := *s
	if u, err := url.Parse(c.TokenEndpoint); err == nil && u.Scheme == "file" && c.Token == "" {
		c.Token, c.TokenEndpoint = "${file:"+cmp.Or(u.Opaque, u.Path)+"}", ""
	}
	return &c
}

// References returns the values that Resolve looks up. s may be nil.
func (s *SASL) References() []string {
	if s == nil {
		return nil
	}
	var references []string
	for _, field := range s.withTokenFile().fields() {
		if field.kind != plainField && *field.value != "" {
			references = append(references, *field.value)
		}
	}
	return references
}

// Resolve returns a checked copy with every reference replaced by its value. The copy is for one
// connection; it must not be stored or logged.
func (s *SASL) Resolve(secrets func(ref string) (string, error)) (*SASL, error) {
	r := s.withTokenFile()
	for _, field := range r.fields() {
		if field.kind == plainField || *field.value == "" {
			continue
		}
		value, err := secrets(*field.value)
		if err != nil {
			return nil, err
		}
		*field.value = value
	}
	if r.JAAS != "" {
		if err := r.applyJAAS(r.JAAS); err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
		r.JAAS = ""
	}
	r.Token = strings.TrimSpace(r.Token)
	return r, r.check(fieldName)
}

// applyJAAS fills empty fields from a JAAS line. Like Java, it ignores unknown options, but not
// those that would select another identity.
func (s *SASL) applyJAAS(line string) error {
	entry, err := jaas.Parse(line)
	if err != nil {
		return err
	}
	modules := []string{"PlainLoginModule", "ScramLoginModule", "OAuthBearerLoginModule", "IAMLoginModule"}
	if !slices.Contains(modules, simpleClassName(entry.Class)) {
		return errors.New("the login module is not supported; use one of " + strings.Join(modules, ", "))
	}
	for _, field := range s.fields() {
		for _, option := range field.options {
			if slices.Contains(field.mechanisms, s.Mechanism) {
				fallback(field.value, entry.Options[option])
			}
		}
	}
	var extensions []string
	for _, option := range slices.Sorted(maps.Keys(entry.Options)) {
		if option == "awsRoleArn" || option == "awsProfileName" {
			return fmt.Errorf("option %s is not supported; select the profile or role with AWS_PROFILE on the server", option)
		}
		if name, ok := strings.CutPrefix(option, "extension_"); ok && s.Mechanism == oauthBearer {
			extensions = append(extensions, name+"="+entry.Options[option])
		}
	}
	fallback(&s.Extensions, strings.Join(extensions, ","))
	s.DelegationToken = s.DelegationToken || strings.EqualFold(entry.Options["tokenauth"], "true")
	return nil
}

// simpleClassName drops the Java package, which differs in shaded jars.
func simpleClassName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

func fieldName(field string) string { return field }

// Check returns an error if the fields do not fit the mechanism. name translates the name of a
// field in module.yaml into the name that the error should use.
func (s *SASL) Check(name func(field string) string) error { return s.withTokenFile().check(name) }

func (s *SASL) check(name func(string) string) error {
	if !slices.Contains(saslMechanisms, s.Mechanism) {
		return fmt.Errorf("%s is %q; use one of %s", name("mechanism"), s.Mechanism, strings.Join(saslMechanisms, ", "))
	}
	required, err := s.required(name)
	if err != nil {
		return err
	}
	for _, field := range s.fields() {
		switch {
		case *field.value == "" && slices.Contains(required, field.value):
			return fmt.Errorf("%s is missing", name(field.name))
		case *field.value != "" && !slices.Contains(field.mechanisms, s.Mechanism):
			return fmt.Errorf("%s does not apply to mechanism %s", name(field.name), s.Mechanism)
		}
	}
	if _, err := s.OAuthExtensions(); err != nil && literal(s.Extensions) {
		return fmt.Errorf("%s: %w", name("extensions"), err)
	}
	if s.TokenEndpoint == "" {
		return nil
	}
	u, err := url.Parse(s.TokenEndpoint)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http":
		return fmt.Errorf("%s must be an https, http or file URL without credentials", name("tokenEndpoint"))
	case u.Scheme == "http" && !s.Trusted && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback():
		return fmt.Errorf("%s of a job must use https, unless it is on localhost", name("tokenEndpoint"))
	}
	return nil
}

// required returns the fields that must be set.
func (s *SASL) required(name func(string) string) ([]*string, error) {
	switch {
	case s.JAAS != "": // checked again by Resolve
		return nil, nil
	case s.Mechanism == oauthBearer && (s.Token == "") == (s.TokenEndpoint == ""):
		return nil, fmt.Errorf("%s needs either %s or %s", oauthBearer, name("tokenEndpoint"), name("token"))
	case s.Mechanism == oauthBearer && s.Token == "":
		return []*string{&s.ClientID, &s.ClientSecret}, nil
	case s.Mechanism == awsMSKIAM && s.AccessKeyID+s.SecretAccessKey+s.SessionToken != "":
		return []*string{&s.AccessKeyID, &s.SecretAccessKey}, nil
	case s.Mechanism == awsMSKIAM && !s.Trusted:
		return nil, errors.New("AWS_MSK_IAM in a job needs accessKeyId and secretAccessKey; " +
			`to use the server's AWS identity and cluster, set "address: embedded" and remove the SASL settings`)
	case slices.Contains(passwordMechanisms, s.Mechanism):
		return []*string{&s.Username, &s.Password}, nil
	}
	return nil, nil
}

// oauthExtension is a name and value as RFC 7628 allows them.
var oauthExtension = regexp.MustCompile(`^([A-Za-z]+)=([ -~]+)$`)

// OAuthExtensions parses Extensions. A comma that no name= follows is part of the value.
func (s *SASL) OAuthExtensions() (map[string]string, error) {
	extensions, pair := map[string]string{}, ""
	for _, part := range strings.FieldsFunc(s.Extensions, func(r rune) bool { return r == ',' }) {
		if strings.Contains(part, "=") {
			pair = strings.TrimSpace(part)
		} else {
			pair += "," + part
		}
		m := oauthExtension.FindStringSubmatch(pair)
		if m == nil || m[1] == "auth" {
			return nil, errors.New(`expected comma-separated name=value; a name has only letters and is not "auth"`)
		}
		extensions[m[1]] = m[2]
	}
	return extensions, nil
}
