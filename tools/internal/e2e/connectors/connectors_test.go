//go:build e2e

package connectors

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/router/kafkaio"
)

const (
	secret = "whsec_dGVzdA=="
	job    = `{kind: weir.v1/module, spec: {file: echo.wasm}}
---
{kind: weir.v1/file, spec: {id: f, path: %q, key: value.k, targets: [test/echo]}}
---
{kind: weir.v1/redis-streams, spec: {id: r, address: %q, streams: [{stream: s, key: %q, targets: [test/echo]}]}}
---
{kind: weir.v1/webhook, spec: {id: w, secret: "${env:` + functions.SecretPrefix + `W}", key: value.k, target: test/echo}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: embedded, topic: out, create: 1}}
`
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func post(t *testing.T, s *binary.Server, secret, id string, want int) {
	t.Helper()
	const body = `{"k":"hook"}`
	signer, err := standard.NewWebhook(secret)
	check(t, err)
	now := time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	check(t, err)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.DataPlane+"/hooks/echo/w", strings.NewReader(body))
	check(t, err)
	r.Close, r.Header = true, http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())}, "Webhook-Signature": {signature}}
	response, err := http.DefaultClient.Do(r)
	check(t, err)
	if response.Body.Close(); response.StatusCode != want {
		t.Fatalf("webhook %s: status %d, want %d", id, response.StatusCode, want)
	}
}

// awaitOutput runs a command until its output contains want.
func awaitOutput(t *testing.T, s *binary.Server, want string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for out := ""; !strings.Contains(out, want); out, _ = s.Command(t.Context(), "", args...) {
		if ctx.Err() != nil {
			t.Fatalf("weir %v printed %q, want %q", args, out, want)
		}
	}
}

func TestTriggersDeliverOnceAcrossKills(t *testing.T) {
	ctx, dir, data := t.Context(), t.TempDir(), t.TempDir()
	path, err := binary.Find()
	check(t, err)
	check(t, guest.Build(ctx, filepath.Join(dir, "echo.wasm"), "./testdata/echo"))
	broker, err := kafkaio.StartEmbedded(ctx, kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
	check(t, err)
	defer broker.Close()
	redis, err := redisserver.Start(ctx, t.TempDir())
	check(t, err)
	defer redis.Stop()
	s, err := binary.Start(ctx, binary.Config{Path: path, Data: data, Kafka: broker.Address(), Env: []string{functions.SecretPrefix + "W=" + secret}})
	check(t, err)
	defer s.Kill()
	file := filepath.Join(dir, "a.csv")
	check(t, os.WriteFile(file, []byte("k\r\n"+strings.Repeat("file\r\n", 300000)), 0o600))
	deploy := func(key string) error {
		check(t, os.WriteFile(filepath.Join(dir, "module.yaml"), fmt.Appendf(nil, job, file, redis.Address, key), 0o600))
		return s.Deploy(ctx, dir, "echo")
	}
	if err := deploy("value.k"); err == nil || !strings.Contains(err.Error(), "outside") {
		t.Fatalf("deploying a file outside the input folder: %v", err)
	}
	check(t, os.Symlink(dir, filepath.Join(data, "input")))
	check(t, deploy("value.k"))
	for round := range 3 {
		_, err = redis.Command("EVAL", "for i=1,5000 do redis.call('XADD','s','*','k','stream') end return 1", "0")
		check(t, err)
		post(t, s, secret, fmt.Sprint(round), http.StatusAccepted)
		check(t, s.Kill())
		check(t, s.Restart(ctx))
		check(t, s.WaitRunning(ctx, "echo"))
		post(t, s, secret, fmt.Sprint(round), http.StatusAccepted)
	}
	post(t, s, "whsec_b3RoZXI=", "wrong", http.StatusUnauthorized)
	_, err = redis.Command("XADD", "s", "*", "other", "stream")
	check(t, err)
	awaitOutput(t, s, "no such key", "dlq", "list", "echo")
	check(t, deploy("value.other"))
	for range 2 {
		_, err = s.Command(ctx, dir, "dlq", "redrive", "echo", "--all")
		check(t, err)
	}
	for key, count := range map[string]int{"file": 300000, "stream": 15001, "hook": 3} {
		awaitOutput(t, s, fmt.Sprintf("<%d>", count), "invoke", "test/echo", key, "count")
	}
}
