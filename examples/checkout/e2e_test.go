//go:build e2e

package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/examples/checkout/payments"
	"github.com/weir-run/weir/internal/testenv/binary"
)

const (
	token   = "test-token"
	stock   = 1_000_000
	price   = 900
	clients = 32
)

// saga is one implementation of the checkout.
type saga struct {
	source, path string
	paid         int // the status of a paid order
}

var (
	asWorkflow = saga{".", "/in/shop/checkout/%d", http.StatusOK}
	asHandlers = saga{"./testdata/handlers", "/in/shop/order/%d/place", http.StatusCreated}
)

func TestEveryOrderIsChargedOnceAcrossKills(t *testing.T) {
	t.Run("workflow", func(t *testing.T) { testKills(t, asWorkflow) })
	t.Run("held replies", func(t *testing.T) { testKills(t, asHandlers) })
}

// Each kill comes at the worst time for one order: after its charge, and before Weir has the response.
func testKills(t *testing.T, code saga) {
	t.Parallel()
	const orders, kills = 600, 5
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	service, crash := payments.New(token), make(chan struct{}, kills)
	var requests atomic.Int64
	s := openShop(t, code, func(w http.ResponseWriter, r *http.Request) {
		service.ServeHTTP(w, r) // the response is buffered until this function returns
		if n := requests.Add(1); n%100 == 0 && n <= 100*kills {
			crash <- struct{}{}
			<-r.Context().Done()
		}
	})
	placeOrder := func(i int) error {
		if i%10 == 0 {
			return s.place(ctx, i, "declined", "", http.StatusPaymentRequired)
		}
		return s.place(ctx, i, "visa", "", code.paid)
	}
	done := make(chan error, 1)
	go func() { done <- forEach(orders, placeOrder) }()
	for range kills {
		select {
		case <-crash:
		case <-ctx.Done():
			t.Fatalf("only %d payment requests arrived: %v", requests.Load(), <-done)
		}
		must(t, s.Kill())
		must(t, s.Restart(ctx))
	}
	must(t, <-done)
	must(t, forEach(orders, placeOrder)) // these get the stored responses

	want := map[string]int64{}
	for i := range orders {
		if i%10 != 0 {
			want[strconv.Itoa(i)] = price
		}
	}
	if got := service.Charged(); !maps.Equal(got, want) {
		t.Errorf("want %d orders charged %d each, got %v", len(want), price, got)
	}
	if n := requests.Load(); n < orders+kills {
		t.Errorf("%d requests for %d orders: the interrupted ones were not repeated", n, orders)
	}
	var left Item
	if must(t, s.Get(ctx, "/in/shop/item/mug/get", &left)); left.Stock != stock-int64(len(want)) {
		t.Errorf("%d items were sold in %d orders", stock-left.Stock, len(want))
	}
}

// BenchmarkPendingCalls reports the server's resident memory while 10,000 orders wait for a stalled
// payment service, and then how fast it sends them. It needs Linux and -benchtime 1x.
func BenchmarkPendingCalls(b *testing.B) {
	const orders = 10_000
	service, resume, served := payments.New(token), make(chan struct{}), make(chan struct{}, 2*orders)
	s := openShop(b, asHandlers, func(w http.ResponseWriter, r *http.Request) {
		service.ServeHTTP(w, r)
		select {
		case <-resume:
			served <- struct{}{}
		case <-r.Context().Done():
		}
	})
	b.ReportMetric(s.megabytes(b, "VmRSS"), "MB-before")
	must(b, forEach(orders, func(i int) error { return s.place(b.Context(), i, "visa", "respond-async", http.StatusAccepted) }))
	b.ReportMetric(s.megabytes(b, "VmRSS"), "MB-pending")
	began := time.Now()
	close(resume)
	for range orders {
		<-served
	}
	b.ReportMetric(orders/time.Since(began).Seconds(), "calls/s")
	b.ReportMetric(s.megabytes(b, "VmHWM"), "MB-peak")
	if n := len(service.Charged()); n != orders {
		b.Errorf("%d of %d orders were charged", n, orders)
	}
}

// shop is a server that runs the example.
type shop struct {
	*binary.Server
	client *http.Client
	path   string
}

func openShop(t testing.TB, code saga, service http.HandlerFunc) *shop {
	mock, dir := httptest.NewServer(service), t.TempDir()
	t.Cleanup(mock.Close)
	build := exec.CommandContext(t.Context(), "go", "build", "-buildmode=c-shared", "-o", filepath.Join(dir, "checkout.wasm"), code.source)
	build.Env, build.Stderr = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm"), t.Output()
	must(t, build.Run())
	yaml, err := os.ReadFile("module.yaml")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(strings.Replace(string(yaml), "http://127.0.0.1:8090", mock.URL, 1)), 0o600))
	path, err := binary.Find()
	must(t, err)
	server, err := binary.Start(t.Context(), binary.Config{Path: path, Data: t.TempDir(), Env: []string{"WEIR_SECRET_PAYMENTS=" + token}})
	must(t, err)
	t.Cleanup(func() { must(t, server.Kill()) })
	_, err = server.Command(t.Context(), dir, "deploy", "--timeout", "5m")
	must(t, err)
	must(t, server.WaitRunning(t.Context(), "checkout"))
	_, err = server.Invoke(t.Context(), "shop/item", "mug/restock", fmt.Appendf(nil, `{"stock":%d,"price":%d}`, stock, price))
	must(t, err)
	return &shop{server, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}, code.path}
}

// place repeats an order with its Idempotency-Key until the outcome is known.
func (s *shop) place(ctx context.Context, order int, card, prefer string, want int) error {
	url, cart := s.DataPlane+fmt.Sprintf(s.path, order), `{"item":"mug","quantity":1,"card":"`+card+`"}`
	for again := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-again {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(cart))
		if err != nil {
			return err
		}
		request.Header = http.Header{"Idempotency-Key": {"place"}, "Prefer": {prefer}}
		response, err := s.client.Do(request)
		if err != nil {
			continue
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		switch response.StatusCode {
		case want:
			return nil
		case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		default:
			return fmt.Errorf("order %d: got %s, want %d: %s", order, response.Status, want, body)
		}
	}
	return ctx.Err()
}

func (s *shop) megabytes(t testing.TB, field string) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	must(t, err)
	kibibytes, err := strconv.ParseFloat(regexp.MustCompile(field + `:\s+(\d+)`).FindStringSubmatch(string(status))[1], 64)
	must(t, err)
	return kibibytes * 1024 / 1e6
}

func forEach(n int, do func(int) error) error {
	var group errgroup.Group
	group.SetLimit(clients)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
