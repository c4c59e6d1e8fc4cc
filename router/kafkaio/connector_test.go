package kafkaio

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

func serverEnv(host hostenv.Env, cluster functions.Cluster) connector.Env {
	return connector.Env{
		Log: slog.New(slog.DiscardHandler), Kafka: connector.Kafka{Default: cluster, Secret: host.Expand},
		Secret: func(ref string) (string, error) {
			return functions.ResolveSecret(ref, functions.ForJobs("", host.Lookup))
		},
	}
}

func TestAJobHasTheServersAccessWhereItSaysNothingElse(t *testing.T) {
	tls, sasl := &functions.TLS{CA: "ca.pem"}, &functions.SASL{Mechanism: "PLAIN", Username: "${env:U}", Password: "${env:P}"}
	own := &functions.SASL{Mechanism: "PLAIN", Username: "${env:OTHER}", Password: "${env:P}"}
	env := connector.Env{Kafka: connector.Kafka{Default: functions.Cluster{Address: "broker:9094", TLS: tls, SASL: sasl}}}
	for name, one := range map[string]struct{ job, want functions.Cluster }{
		"the server's cluster":           {functions.Cluster{Address: functions.EmbeddedCluster}, env.Kafka.Default},
		"the server's, another identity": {functions.Cluster{Address: functions.EmbeddedCluster, SASL: own}, functions.Cluster{Address: "broker:9094", TLS: tls, SASL: own}},
		"another cluster":                {functions.Cluster{Address: "other:9092"}, functions.Cluster{Address: "other:9092"}},
	} {
		if got, _, err := resolveCluster(env, one.job); err != nil || got != one.want {
			t.Errorf("%s: got %+v, want %+v: %v", name, got, one.want, err)
		}
	}
}

func TestTheEmbeddedBrokerIsKnownByEveryAddress(t *testing.T) {
	for address, want := range map[string]bool{
		functions.EmbeddedCluster: true, "127.0.0.1:9092": true, "localhost:9092": true, "other:9092, LOCALHOST:9092": true,
		"localhost:9093": false, "other:9092": false,
	} {
		for _, dev := range []bool{true, false} {
			env := connector.Env{Kafka: connector.Kafka{Default: functions.Cluster{Address: "127.0.0.1:9092"}, Embedded: dev}}
			if _, got, err := resolveCluster(env, functions.Cluster{Address: address}); err != nil || got != (want && dev) {
				t.Errorf("%s in dev %t: embedded %t, %v", address, dev, got, err)
			}
		}
	}
}

func TestCredentialsOfTheServerAreForItsOwnBroker(t *testing.T) {
	host := hostenv.Env{Dir: t.TempDir(), Vars: []string{"WEIR_KAFKA_SASL_PASSWORD=hush", "WEIR_SECRET_KAFKA=staple"}}
	named := func(password string) *functions.SASL {
		return &functions.SASL{Mechanism: "PLAIN", Username: "ann", Password: password}
	}
	env := serverEnv(host, functions.Cluster{Address: "broker:9092", SASL: named("${env:WEIR_KAFKA_SASL_PASSWORD}")})
	for _, c := range []struct {
		cluster functions.Cluster
		want    string // or the error
	}{
		{functions.Cluster{Address: functions.EmbeddedCluster}, "hush"},
		{functions.Cluster{Address: functions.EmbeddedCluster, SASL: named("${env:WEIR_SECRET_KAFKA}")}, "staple"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${env:WEIR_SECRET_KAFKA}")}, "staple"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${env:WEIR_KAFKA_SASL_PASSWORD}")}, "set WEIR_SECRET_WEIR_KAFKA_SASL_PASSWORD there"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${file:/etc/passwd}")}, "--secrets-dir"},
	} {
		cluster, _, err := resolveCluster(env, c.cluster)
		if err != nil {
			t.Fatal(err)
		}
		got, err := clusterSecrets(env, cluster)(cluster.SASL.Password)
		if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %q, %v", c.cluster.SASL, got, err)
		}
		if err == nil {
			continue
		}
		var p *router.Problem
		job := &functions.Job{Egresses: []functions.Egress{{Cluster: c.cluster, Topics: []string{"counts"}}}}
		if _, err := checkJob(t.Context(), env, job); !errors.As(err, &p) || p.Type != "kafka-credentials" || !strings.Contains(p.Detail, c.want) {
			t.Errorf("a deployment with %+v: %v", c.cluster.SASL, err)
		}
	}
}

func TestJobCannotBorrowServerSecretsThroughMixedSettings(t *testing.T) {
	const store, token = "${env:STORE}", "${env:TOKEN}"
	host := hostenv.Env{Dir: t.TempDir(), Vars: []string{"STORE=a", "TOKEN=b"}}
	env := serverEnv(host, functions.Cluster{
		TLS: &functions.TLS{KeystorePassword: store}, SASL: &functions.SASL{Token: token},
	})
	for name, c := range map[string]struct {
		cluster functions.Cluster
		ref     string
		allowed bool
	}{
		"server keystore, job login":      {functions.Cluster{TLS: env.Kafka.Default.TLS, SASL: &functions.SASL{}}, store, true},
		"server login, job keystore":      {functions.Cluster{TLS: &functions.TLS{}, SASL: env.Kafka.Default.SASL}, token, true},
		"store password as client secret": {functions.Cluster{TLS: env.Kafka.Default.TLS, SASL: &functions.SASL{ClientSecret: store}}, store, false},
		"store password in job keystore":  {functions.Cluster{TLS: &functions.TLS{KeystorePassword: store}, SASL: env.Kafka.Default.SASL}, store, false},
		"unlisted reference":              {functions.Cluster{}, token, false},
	} {
		if _, err := clusterSecrets(env, c.cluster)(c.ref); (err == nil) != c.allowed {
			t.Errorf("%s: got error %v, want allowed=%t", name, err, c.allowed)
		}
	}
}
