package adapters

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/hostenv"
	"github.com/weir-run/weir/internal/server/config"
	"github.com/weir-run/weir/router"
)

func TestCredentialsOfTheServerAreForItsOwnBroker(t *testing.T) {
	env := hostenv.Env{Dir: t.TempDir(), Vars: []string{"WEIR_KAFKA_SASL_PASSWORD=hush", "WEIR_SECRET_KAFKA=staple"}}
	named := func(password string) *functions.SASL {
		return &functions.SASL{Mechanism: "PLAIN", Username: "ann", Password: password}
	}
	a := &Set{
		Log: slog.New(slog.DiscardHandler), Secrets: env.Expand, JobSecrets: config.JobSecrets(env, ""),
		Broker: functions.Cluster{Address: "broker:9092", SASL: named("${env:WEIR_KAFKA_SASL_PASSWORD}")},
	}
	for _, c := range []struct {
		cluster functions.Cluster
		want    string // or what is wrong
	}{
		{functions.Cluster{Address: functions.EmbeddedCluster}, "hush"},
		{functions.Cluster{Address: functions.EmbeddedCluster, SASL: named("${env:WEIR_SECRET_KAFKA}")}, "staple"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${env:WEIR_SECRET_KAFKA}")}, "staple"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${env:WEIR_KAFKA_SASL_PASSWORD}")}, "set WEIR_SECRET_WEIR_KAFKA_SASL_PASSWORD there"},
		{functions.Cluster{Address: "elsewhere:9092", SASL: named("${file:/etc/passwd}")}, "--secrets-dir"},
	} {
		cluster, _, err := a.cluster(c.cluster)
		if err != nil {
			t.Fatal(err)
		}
		got, err := a.secrets(cluster)(cluster.SASL.Password)
		if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %q, %v", c.cluster.SASL, got, err)
		}
		if err == nil {
			continue
		}
		var p *router.Problem
		job := &functions.Job{Egresses: []functions.Egress{{Cluster: c.cluster, Topics: []string{"counts"}}}}
		if _, err := a.Check(t.Context(), job); !errors.As(err, &p) || p.Type != "kafka-credentials" || !strings.Contains(p.Detail, c.want) {
			t.Errorf("a deployment with %+v: %v", c.cluster.SASL, err)
		}
	}
}

func TestJobCannotBorrowServerSecretsThroughMixedSettings(t *testing.T) {
	const store, token = "${env:STORE}", "${env:TOKEN}"
	env := hostenv.Env{Dir: t.TempDir(), Vars: []string{"STORE=a", "TOKEN=b"}}
	a := &Set{Secrets: env.Expand, JobSecrets: config.JobSecrets(env, ""), Broker: functions.Cluster{
		TLS: &functions.TLS{KeystorePassword: store}, SASL: &functions.SASL{Token: token},
	}}
	for name, c := range map[string]struct {
		cluster functions.Cluster
		ref     string
		allowed bool
	}{
		"server keystore, job login":      {functions.Cluster{TLS: a.Broker.TLS, SASL: &functions.SASL{}}, store, true},
		"server login, job keystore":      {functions.Cluster{TLS: &functions.TLS{}, SASL: a.Broker.SASL}, token, true},
		"store password as client secret": {functions.Cluster{TLS: a.Broker.TLS, SASL: &functions.SASL{ClientSecret: store}}, store, false},
		"store password in job keystore":  {functions.Cluster{TLS: &functions.TLS{KeystorePassword: store}, SASL: a.Broker.SASL}, store, false},
		"unlisted reference":              {functions.Cluster{}, token, false},
	} {
		if _, err := a.secrets(c.cluster)(c.ref); (err == nil) != c.allowed {
			t.Errorf("%s: got error %v, want allowed=%t", name, err, c.allowed)
		}
	}
}
