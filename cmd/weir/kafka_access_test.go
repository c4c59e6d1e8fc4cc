package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
)

func TestCommandsReachABrokerWithCredentials(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "weir", "hush"), kfake.SeedTopics(1, "clicks"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte("hush\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	environment := []string{
		"WEIR_KAFKA=" + broker.ListenAddrs()[0], "WEIR_KAFKA_SASL_MECHANISM=plain", "WEIR_KAFKA_SASL_USERNAME=weir",
		"WEIR_KAFKA_SECURITY_PROTOCOL=sasl_plaintext",
	}
	for name, one := range map[string]struct {
		environment, args []string
	}{
		"of the environment": {[]string{"WEIR_KAFKA_SASL_PASSWORD=hush"}, nil},
		"of a JAAS line":     {[]string{"WEIR_KAFKA_SASL_JAAS_CONFIG=PlainLoginModule required password='hush';"}, nil},
		"of a file":          {nil, []string{"--kafka-sasl-password", "${file:password}"}},
		"of a flag first":    {[]string{"WEIR_KAFKA_SASL_PASSWORD=wrong"}, []string{"--kafka-sasl-password", "${file:password}"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, verb := range [][]string{{"topics"}, {"produce", "clicks", "ann", "5"}, {"consume", "clicks", "-n", "1"}} {
				var out, complaint bytes.Buffer
				s := &shell{in: strings.NewReader(""), out: &out, err: &complaint, dir: dir, environ: append(environment[:len(environment):len(environment)], one.environment...)}
				if code := s.run(t.Context(), append(verb, one.args...)); code != usererr.ExitOK {
					t.Errorf("weir %v: exit %d: %s", verb, code, &complaint)
				}
			}
		})
	}
}

func TestKafkaSecretsAreOnlyEverReferences(t *testing.T) {
	for _, key := range []string{
		"kafka-sasl-jaas-config", "kafka-sasl-oauthbearer-token", "kafka-sasl-oauthbearer-client-secret",
		"kafka-ssl-truststore-password", "kafka-ssl-keystore-password", "kafka-ssl-key-password",
	} {
		var out bytes.Buffer
		s := &shell{out: &out, err: &out, dir: t.TempDir(), environ: []string{
			"WEIR_KAFKA_SASL_MECHANISM=oauthbearer", "WEIR_KAFKA_SASL_OAUTHBEARER_TOKEN=hush", config.Variable(key) + "=hush",
		}}
		s.run(t.Context(), []string{"server", "--print-config"})
		s.run(t.Context(), []string{"server", "--print-config", "--" + key, "hush"})
		got := out.String()
		if strings.Contains(got, "hush") || !strings.Contains(got, key+": ${env:") || !strings.Contains(got, key+" must be a reference") {
			t.Errorf("%s: %s", key, got)
		}
	}
}
