//go:build goclient

// Package goclient tests an unchanged Go API client in workflows. Run it with make test-go-client.
package goclient

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

var token = fmt.Sprintf(`data: {"id":"%0204d","choices":[{"delta":{"content":"x"}}]}`+"\n\n", 0)

// mock is a chat API whose behavior depends on the model.
type mock struct {
	mu      sync.Mutex
	keys    map[string][]string // the idempotency keys, by model
	aborted chan struct{}
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct{ Model string }
	_ = json.NewDecoder(r.Body).Decode(&request) // any other request gets 429
	m.mu.Lock()
	m.keys[request.Model] = append(m.keys[request.Model], r.Header.Get("Idempotency-Key"))
	m.mu.Unlock()
	w.Header().Set("Content-Type", "text/event-stream")
	switch request.Model {
	case "long":
		fmt.Fprint(w, strings.Repeat(token, 16_000), "data: [DONE]\n\n")
	case "stopped", "crashed":
		fmt.Fprint(w, token)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		m.aborted <- struct{}{}
	default:
		http.Error(w, `{"error":{"message":"quota used up"}}`, http.StatusTooManyRequests)
	}
}

func (m *mock) expectAttempts(t *testing.T, model string, attempts, distinct int) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if keys := m.keys[model]; len(keys) != attempts || len(slices.Compact(slices.Clone(keys))) != distinct {
		t.Errorf("%s: got the keys %v, want %d keys in %d attempts", model, keys, distinct, attempts)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, project string) (*binary.Server, *mock) {
	path := os.Getenv("ISOLATED_WEIR_BIN")
	if path == "" {
		t.Fatal("this test needs its own network namespace; run make test-go-client")
	}
	m := &mock{keys: map[string][]string{}, aborted: make(chan struct{}, 8)}
	listener, err := net.Listen("tcp", "127.0.0.1:22080")
	check(t, err)
	service := &httptest.Server{Listener: listener, Config: &http.Server{Handler: m}}
	service.Start()
	t.Cleanup(service.Close)
	s, err := binary.Start(t.Context(), binary.Config{Path: path, Data: t.TempDir(), Log: t.Output()})
	check(t, err)
	t.Cleanup(func() { check(t, s.Kill()) })
	check(t, s.Deploy(t.Context(), project, "app"))
	return s, m
}

func TestARetryKeepsItsKeyInEdition2(t *testing.T) {
	project, err := os.MkdirTemp("testdata", "edition2-") // next to app, whose go.mod has a relative path
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(project)) })
	check(t, os.CopyFS(project, os.DirFS("testdata/app")))
	source, err := os.ReadFile(project + "/main.go")
	check(t, err)
	check(t, os.WriteFile(project+"/main.go", []byte(strings.Replace(string(source), "Edition(3)", "Edition(2)", 1)), 0o600))
	s, m := start(t, project)
	if got, err := s.Invoke(t.Context(), "app/retry", "k", nil); err != nil || string(got) != "true" {
		t.Errorf("got %q (%v)", got, err)
	}
	m.expectAttempts(t, "retried", 3+2, 1)
}

func TestAnUnchangedClient(t *testing.T) {
	s, m := start(t, "testdata/app")
	expect := func(workflow, path, want string) {
		t.Helper()
		if got, err := s.Invoke(t.Context(), workflow, path, nil); err != nil || !strings.Contains(string(got), want) {
			t.Fatalf("%s/%s: got %q (%v), want %q", workflow, path, got, err, want)
		}
	}
	weir := func(args ...string) string {
		t.Helper()
		out, err := s.Command(t.Context(), "testdata/app", args...)
		check(t, err)
		return out
	}
	expect("app/chat", "long", "16000 tokens")
	if out := weir("workflows", "describe", "app/chat", "long"); strings.Count(out, "\n") > 30 || !strings.Contains(out, "999 more like these") {
		t.Errorf("describe prints %.4000s", out)
	}
	expect("app/chat", "busy", "quota used up")
	expect("app/retry", "k", "true")
	expect("app/retry", "k/query.waited", "true")
	m.expectAttempts(t, "retried", 3*3, 3)

	for _, key := range []string{"sleep", "context"} {
		weir("invoke", "app/timer", key, "", "--async")
		check(t, s.WaitJob(t.Context(), "app", func(*jobmanager.JobView) bool {
			out, err := s.Command(t.Context(), "testdata/app", "workflows", "describe", "app/timer", key)
			return err == nil && strings.Contains(out, "are not durable")
		}))
	}
	for _, key := range []string{"stopped", "crashed"} {
		weir("invoke", "app/chat", key, "", "--async")
		expect("app/chat", key+"/update.started", "")
	}
	expect("app/chat", "stopped/signal.stop", "")
	expect("app/chat", "stopped", "context canceled")
	<-m.aborted
	check(t, s.Kill())
	check(t, s.Restart(t.Context()))
	check(t, s.WaitRunning(t.Context(), "app"))
	expect("app/chat", "crashed", "1 before ")
	m.expectAttempts(t, "crashed", 1, 1)
}
