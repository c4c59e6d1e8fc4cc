package functions_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func withIngressField(field string) string {
	return strings.Replace(billing, "consumerGroupId: ad-billing", field, 1)
}

func saslProperties(mechanism string, lines ...string) string {
	return strings.Join(append([]string{"properties:", "security.protocol: SASL_SSL", "sasl.mechanism: " + mechanism}, lines...), "\n    - ")
}

func TestSASLSettings(t *testing.T) {
	oauth := functions.SASL{
		Mechanism: "OAUTHBEARER", TokenEndpoint: "https://idp.example/token", ClientID: "id", ClientSecret: "${env:S}", Scope: "a b", Extensions: "pool=p",
	}
	const endpoint = "sasl.oauthbearer.token.endpoint.url: https://idp.example/token"
	for _, c := range []struct {
		field string
		want  functions.SASL
	}{
		{`sasl: {mechanism: oauthbearer, tokenEndpoint: "https://idp.example/token", clientId: id, clientSecret: "${env:S}", scope: a b, extensions: pool=p}`, oauth},
		{saslProperties("OAUTHBEARER", endpoint,
			"sasl.login.callback.handler.class: org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
			"sasl.jaas.config: a.OAuthBearerLoginModule required clientId=id clientSecret=${env:S} scope='a b' extension_pool=p;"), oauth},
		{saslProperties("OAUTHBEARER", endpoint, "sasl.oauthbearer.client.credentials.client.id: id",
			"sasl.oauthbearer.client.credentials.client.secret: ${env:S}", "sasl.oauthbearer.scope: a b",
			"sasl.jaas.config: a.OAuthBearerLoginModule required extension_pool=p;"), oauth},
		{saslProperties("PLAIN", "sasl.jaas.config: ${env:J}"), functions.SASL{Mechanism: "PLAIN", JAAS: "${env:J}"}},
		{saslProperties("SCRAM-SHA-256", "sasl.jaas.config: org.apache.flink.kafka.shaded.ScramLoginModule required username=u password='a;b' tokenauth=true;"),
			functions.SASL{Mechanism: "SCRAM-SHA-256", Username: "u", Password: "a;b", DelegationToken: true}},
	} {
		same(t, parsed(t, withIngressField(c.field), nil).Ingresses[0].Cluster.SASL, c.want)
	}
}

func TestStoreSettings(t *testing.T) {
	want := functions.TLS{CA: "t.jks", Cert: "k.p12", Key: "k.p12", TruststorePassword: "changeit", KeystorePassword: "${env:A}", KeyPassword: "${env:B}"}
	for _, field := range []string{
		`tls: {truststore: t.jks, truststorePassword: changeit, keystore: k.p12, keystorePassword: "${env:A}", keyPassword: "${env:B}"}`,
		`properties: {security.protocol: SSL, ssl.truststore.location: t.jks, ssl.truststore.password: changeit, ssl.keystore.type: PKCS12, ` +
			`ssl.keystore.location: k.p12, ssl.keystore.password: "${env:A}", ssl.key.password: "${env:B}"}`,
	} {
		same(t, parsed(t, withIngressField(field), nil).Ingresses[0].Cluster.TLS, want)
	}
}

func TestUnsafeCredentialsAreRefusedWithoutShowingThem(t *testing.T) {
	const client = `sasl: {mechanism: OAUTHBEARER, clientId: a, clientSecret: "${env:S}", tokenEndpoint: `
	for _, c := range []struct{ field, want string }{
		{"sasl: {mechanism: OAUTHBEARER}", "needs either tokenEndpoint or token"},
		{"sasl: {mechanism: OAUTHBEARER, token: hush}", "token must be a reference"},
		{"sasl: {mechanism: AWS_MSK_IAM, accessKeyId: a, secretAccessKey: hush}", "secretAccessKey must be a reference"},
		{"sasl: {mechanism: AWS_MSK_IAM}", "in a job needs accessKeyId"},
		{"sasl: {mechanism: PLAIN, username: a, password: hush, scope: b}", "scope does not apply"},
		{"tls: {keystore: a, keystorePassword: hush}", "keystorePassword must be a reference"},
		{"tls: {ca: a, truststore: b}", "ca and truststore are both set"},
		{client + `"http://idp.example/"}`, "must use https"},
		{client + `"https://a:hush@idp.example/"}`, "without credentials"},
		{client + `"https://idp.example/", extensions: "a=b\x01auth=c"}`, "extensions: expected"},
		{saslProperties("OAUTHBEARER", "sasl.jaas.config: OAuthBearerLoginModule required clientSecret=hush;"), "clientSecret must be a reference"},
		{saslProperties("OAUTHBEARER", "sasl.login.callback.handler.class: my.Handler"), "cannot run the Java class"},
		{saslProperties("PLAIN", "sasl.jaas.config: hush required;"), "login module is not supported"},
		{saslProperties("AWS_MSK_IAM", "sasl.jaas.config: IAMLoginModule required awsRoleArn=hush;"), "awsRoleArn is not supported"},
	} {
		_, err := functions.ParseJob([]byte(withIngressField(c.field)), "module.yaml", nil)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v, want %s", c.field, err, c.want)
		}
	}
}

func TestResolveAppliesTheLimitsOfAJob(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "token")
	for path, text := range map[string]string{
		outside: "secret", dir + "/token": "abc \n\n", dir + "/iam": "IAMLoginModule required;",
		dir + "/jaas": `PlainLoginModule required username=u password="${env:X}";`,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	secrets := func(ref string) (string, error) { return functions.ResolveSecret(ref, functions.ForJobs(dir, nil)) }
	for _, c := range []struct{ spec, want string }{ // an empty want means an error
		{`{"mechanism": "OAUTHBEARER", "tokenEndpoint": "file://` + dir + `/token"}`, "abc"},
		{`{"mechanism": "OAUTHBEARER", "tokenEndpoint": "file://` + outside + `"}`, ""},
		{`{"mechanism": "PLAIN", "jaas": "${file:jaas}"}`, "${env:X}"},
		{`{"mechanism": "AWS_MSK_IAM", "jaas": "${file:iam}", "Trusted": true}`, ""},
	} {
		var spec functions.SASL
		if err := json.Unmarshal([]byte(c.spec), &spec); err != nil {
			t.Fatal(err)
		}
		before := spec
		got, err := spec.Resolve(secrets)
		if (err != nil) != (c.want == "") || err == nil && got.Token+got.Password != c.want || spec != before {
			t.Errorf("%s: got %+v, %v", c.spec, got, err)
		}
	}
}

// Checkpoints identify a cluster by a hash of this encoding.
func TestClusterJSONIsStable(t *testing.T) {
	const want = `{"address":"a:1","tls":{},"sasl":{"mechanism":"","username":"","password":""}}`
	if got := asJSON(t, functions.Cluster{Address: "a:1", TLS: &functions.TLS{}, SASL: &functions.SASL{}}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
