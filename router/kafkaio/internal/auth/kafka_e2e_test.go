//go:build e2e

package auth_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/router/kafkaio"
)

// firstPort is the first of the broker's six ports.
const firstPort = 23872

// jwt returns an unsigned token, which Kafka's default validator checks for subject and expiry.
func jwt(lifetime time.Duration) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"weir","exp":%d}`, time.Now().Add(lifetime).Unix())) + "."
}

func TestLoginToApacheKafka(t *testing.T) {
	authority, err := kafkabroker.NewAuthority("auth")
	check(t, err)
	cache, err := os.UserCacheDir()
	check(t, err)
	broker, err := kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Port: firstPort, Cache: filepath.Join(cache, "weir-kafka"), Username: "weir", Password: "right", Authority: authority,
		Settings: []string{
			"listener.name.sasl_ssl.sasl.enabled.mechanisms=OAUTHBEARER",
			"listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
			"connections.max.reauth.ms=3600000",
		},
	})
	check(t, err)
	t.Cleanup(func() { check(t, broker.Kill()) })
	t.Chdir(t.TempDir())
	check(t, authority.Issue(".", "weir"))
	oauth := func(s functions.SASL) functions.Cluster {
		s.Mechanism = "OAUTHBEARER"
		return functions.Cluster{Address: broker.SASLTLSAddress(), TLS: &functions.TLS{CA: "ca.pem"}, SASL: &s}
	}
	t.Run("token file", func(t *testing.T) {
		for lifetime, want := range map[time.Duration]kafkaio.Misfit{time.Hour: 0, -time.Hour: kafkaio.WrongPassword} {
			check(t, os.WriteFile("token", []byte(jwt(lifetime)+"\n"), 0o600))
			login(t, oauth(functions.SASL{TokenEndpoint: "file:token"}), want)
		}
	})
	t.Run("JAAS reference", func(t *testing.T) {
		t.Setenv("JAAS", "org.apache.kafka.common.security.scram.ScramLoginModule required username=weir password='right';")
		login(t, functions.Cluster{Address: broker.SASLAddress(), SASL: &functions.SASL{Mechanism: "SCRAM-SHA-512", JAAS: "${env:JAAS}"}}, 0)
	})
	t.Run("keytool stores", func(t *testing.T) { testKeytoolStores(t, broker.MutualTLSAddress()) })
	t.Run("client credentials", func(t *testing.T) { testClientCredentials(t, oauth) })
}

// testClientCredentials keeps one client busy until it has outlived several tokens.
func testClientCredentials(t *testing.T, oauth func(functions.SASL) functions.Cluster) {
	var issued atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != "right" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		issued.Add(1)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": %q, "expires_in": 8}`, jwt(8*time.Second))
	}))
	defer provider.Close()
	grant := functions.SASL{TokenEndpoint: provider.URL, ClientID: "weir", ClientSecret: "wrong", Extensions: "logicalCluster=a"}
	login(t, oauth(grant), kafkaio.NoCredentials)

	grant.ClientSecret = "right"
	client, err := kafkaio.OpenClient(oauth(grant), nil, nil)
	check(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for tick := time.Tick(100 * time.Millisecond); issued.Load() < 3; <-tick {
		check(t, client.Reach(ctx))
	}
}

func testKeytoolStores(t *testing.T, address string) {
	const trust = "keytool -importcert -noprompt -alias ca -file ca.pem -storepass store-pw -keystore "
	const keys = "keytool -importkeystore -srckeystore openssl.p12 -srcstorepass store-pw -srcalias weir -deststorepass store-pw -destkeystore "
	for _, command := range []string{
		"openssl pkcs12 -export -in cert.pem -inkey key.pem -name weir -passout pass:store-pw -out openssl.p12",
		trust + "trust.jks -storetype JKS",
		trust + "trust.p12 -storetype PKCS12",
		keys + "keys.jks -deststoretype JKS -destkeypass key-pw",
		keys + "keys.p12 -deststoretype PKCS12",
		trust + "both.p12 -storetype PKCS12 -J-Dkeystore.pkcs12.legacy",
		keys + "both.p12 -J-Dkeystore.pkcs12.legacy",
	} {
		args := strings.Fields(command)
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	t.Setenv("STORE", "store-pw")
	const password = "${env:STORE}"
	for _, spec := range []functions.TLS{
		{CA: "trust.jks", TruststorePassword: password, Cert: "keys.jks", KeyPassword: "key-pw"},
		{CA: "trust.p12", TruststorePassword: password, Cert: "keys.p12"},
		{CA: "both.p12", TruststorePassword: password, Cert: "both.p12"},
		{CA: "trust.jks", Cert: "openssl.p12"},
	} {
		spec.Key, spec.KeystorePassword = spec.Cert, password
		t.Run(spec.Cert, func(t *testing.T) { login(t, functions.Cluster{Address: address, TLS: &spec}, 0) })
	}
}
