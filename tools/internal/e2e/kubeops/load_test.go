//go:build kubernetes

package kubeops

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	loadInterval = 50 * time.Millisecond
	// attemptTimeout bounds how much of a pause can come from the client's own wait on a dead connection.
	attemptTimeout = 2 * time.Second
	accounts       = 16
)

// load sends Kafka records and HTTP requests at a steady rate.
type load struct {
	stop func() // returns after the last record is acknowledged
	// totals is the model of the accounts that Kafka feeds. Read it after stop.
	totals map[string]int

	mu      sync.Mutex
	replies int // also the total of the account "client"
	last    time.Time
	longest time.Duration // between two replies
}

func startLoad(t *testing.T, s *site) *load {
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.brokers), kgo.DefaultProduceTopic("payments"))
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &load{totals: map[string]int{}, last: time.Now(), stop: func() { cancel(); running.Wait() }}
	t.Cleanup(l.stop)
	repeat := func(step func(n int) error) {
		for n := 1; ctx.Err() == nil; n++ {
			if err := step(n); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			time.Sleep(loadInterval)
		}
	}
	running.Go(func() {
		defer producer.Close()
		repeat(func(cents int) error {
			key := fmt.Sprint("account-", cents%accounts)
			l.totals[key] += cents
			return producer.ProduceSync(t.Context(), kgo.KeyStringRecord(key, strconv.Itoa(cents))).FirstErr()
		})
	})
	running.Go(func() { repeat(func(n int) error { return l.deposit(ctx, s.invoker, n) }) })
	return l
}

// deposit adds 1 to the client's account, whose total must then be n.
func (l *load) deposit(ctx context.Context, server string, n int) error {
	want := strconv.Itoa(n)
	total, err := call(ctx, http.MethodPost, server+"/in/ledger/account/client", "1", "Idempotency-Key", want)
	if err != nil || total != want {
		return fmt.Errorf("deposit %d returned the total %q: %v", n, total, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replies, l.longest, l.last = n, max(l.longest, time.Since(l.last)), time.Now()
	return nil
}

// call repeats a request while the cluster is unavailable, and returns the response's body.
func call(ctx context.Context, method, url, body, header, value string) (string, error) {
	client := http.Client{Timeout: attemptTimeout}
	for ; ctx.Err() == nil; time.Sleep(loadInterval) {
		request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		request.Header.Set(header, value)
		response, err := client.Do(request)
		if err != nil {
			continue
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		switch status := response.StatusCode; {
		case err != nil, status == http.StatusServiceUnavailable, status == http.StatusGatewayTimeout:
		case status >= http.StatusMultipleChoices:
			return "", fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
		default:
			return string(text), nil
		}
	}
	return "", ctx.Err()
}

func (l *load) replied() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.replies
}

// progress waits for further replies.
func (l *load) progress(t *testing.T) {
	t.Helper()
	want := l.replied() + 40
	eventually(t, func() error {
		if got := l.replied(); got < want {
			return fmt.Errorf("the client has %d replies; want %d", got, want)
		}
		return nil
	})
}

// pause returns the longest time between two replies during an operation.
func (l *load) pause(t *testing.T, operation func()) time.Duration {
	l.progress(t)
	l.mu.Lock()
	l.longest = 0
	l.mu.Unlock()
	operation()
	l.progress(t)
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Logf("until %s, the longest pause was %.1f s", time.Now().UTC().Format(time.TimeOnly), l.longest.Seconds())
	return l.longest
}
