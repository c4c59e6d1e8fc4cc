//go:build e2e

package connectors

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/youmark/pkcs8"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/router/kafkaio"
)

const remoteJob = `kind: io.statefun.endpoints.v2/http
spec:
  functions: remote/*
  urlPathTemplate: %s
  retry: {attempts: 1}
  transport: {trust_cacerts: "classpath:ca.pem", client_cert: cert.pem, client_key: ~/encrypted.pem, client_key_password: %s}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: remote/in, address: embedded, topics: [{topic: in, targets: [remote/append]}]}
`

// serveRemote serves a function that appends its messages to its state, over mutual TLS. It writes
// the client's files to dir.
func serveRemote(t *testing.T, dir string, broken *atomic.Bool) (url string) {
	check(t, must(kafkabroker.NewAuthority("test")).Issue(dir, "function"))
	pair, roots := must(tls.LoadX509KeyPair(dir+"/cert.pem", dir+"/key.pem")), x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(dir + "/ca.pem")))
	key := &pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: must(pkcs8.MarshalPrivateKey(pair.PrivateKey, []byte("right"), nil))}
	for name, content := range map[string]string{"encrypted.pem": string(pem.EncodeToMemory(key)), "right": "right\n", "wrong": "wrong\n"} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	state, builder := statefun.ValueSpec{Name: "text", ValueType: statefun.StringType}, statefun.StatefulFunctionsBuilder()
	check(t, builder.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("remote/append"), States: []statefun.ValueSpec{state},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, m statefun.Message) error {
			if broken.Load() {
				return errors.New("out of order")
			}
			text := "^"
			ctx.Storage().Get(state, &text)
			ctx.Storage().Set(state, text+string(m.RawValue()))
			return nil
		}),
	}))
	server := httptest.NewUnstartedServer(builder.AsHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

func TestRemoteFunctionOverMutualTLSOnEveryBackend(t *testing.T) {
	ctx, dir, broken := t.Context(), t.TempDir(), new(atomic.Bool)
	url := serveRemote(t, dir, broken)
	broker := must(kafkaio.StartEmbedded(ctx, kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"}))
	defer broker.Close()
	redis := must(redisserver.Start(ctx, t.TempDir()))
	defer redis.Stop()
	s := must(binary.Start(ctx, binary.Config{
		Path: must(binary.Find()), Data: t.TempDir(), Kafka: broker.Address(), Verb: []string{"server", "--secrets-dir", dir, "--redis", redis.Address},
	}))
	defer s.Kill()
	deploy := func(password, more string) error {
		check(t, os.WriteFile(dir+"/module.yaml", fmt.Appendf(nil, remoteJob+more, url, filepath.Join(dir, password)), 0o600))
		return s.Deploy(ctx, dir, "remote")
	}
	if err := deploy("wrong", ""); err == nil || !strings.Contains(err.Error(), "check the password") {
		t.Fatalf("with a wrong password: %v", err)
	}
	check(t, deploy("right", "")) // before its topic exists
	must(s.Invoke(ctx, "remote/append", "ann", []byte("first")))
	must(s.Command(ctx, dir, "topics", "in", "--create", "1"))
	must(s.Command(ctx, dir, "produce", "in", "ann", "second"))
	want := "^firstsecond"
	for _, backend := range []string{"disk", "redis", "memory"} {
		check(t, deploy("right", "---\nkind: weir.v1/job\nspec: {state: {backend: "+backend+"}}"))
		must(s.Command(ctx, dir, "produce", "in", "ann", backend))
		check(t, errors.Join(s.Kill(), s.Restart(ctx), s.WaitRunning(ctx, "remote")))
		want += backend
		awaitOutput(t, s, want, "state", "get", "remote/append", "ann")
	}
	broken.Store(true)
	must(s.Command(ctx, dir, "produce", "in", "ann", "redriven"))
	awaitOutput(t, s, "out of order", "dlq", "list", "remote", "-o", "json")
	broken.Store(false)
	for range 2 {
		must(s.Command(ctx, dir, "dlq", "redrive", "remote", "--all"))
	}
	must(s.Invoke(ctx, "remote/append", "ann", []byte("last")))
	awaitOutput(t, s, want+"redrivenlast", "state", "get", "remote/append", "ann")
}
