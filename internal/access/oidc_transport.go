package access

import (
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"
)

const providerInterval = time.Second

var errThrottled = errors.New("the provider was asked less than a second ago")

// throttled spaces the requests for each of a provider's URLs. Otherwise every JWT with an unknown
// key ID would cause one.
type throttled struct {
	log  *slog.Logger
	last sync.Map // URL to time.Time
}

func (t *throttled) RoundTrip(r *http.Request) (*http.Response, error) {
	url := r.URL.Redacted()
	if last, ok := t.last.Load(url); ok && time.Since(last.(time.Time)) < providerInterval {
		return nil, errThrottled
	}
	response, err := http.DefaultTransport.RoundTrip(r)
	t.last.Store(url, time.Now())
	if err != nil {
		t.log.Warn("cannot reach the OIDC provider", "url", url, "err", err)
	}
	return response, err
}
