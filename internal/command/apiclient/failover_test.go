package apiclient

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/internal/base/resend"
)

// scripted responds to each request with its next step, and repeats the last.
type scripted []string

func (s *scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	step, w := (*s)[0], httptest.NewRecorder()
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	body, _ := io.ReadAll(r.Body)
	title := step
	switch step {
	case "refused":
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case "EOF":
		return nil, io.EOF
	case "ok":
		_, _ = w.Write(body)
		return w.Result(), nil
	case "standby":
		step, title = "not-leader", resend.StandbyTitle
	case "replaced":
		step = "not-leader"
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintf(w, `{"type":%q,"title":%q}`, step, title)
	return w.Result(), nil
}

func TestOnlySafeRequestsAreRetriedAcrossAFailover(t *testing.T) {
	for _, c := range []struct{ method, key, steps, want string }{
		{"GET", "", "leader-lost EOF refused replaced starting ok", "done"},
		{"GET", "", "refused ok", "refused"},
		{"GET", "", "standby", resend.StandbyTitle},
		{"POST", "", "standby refused starting ok", "done"},
		{"POST", "", "leader-lost ok", "leader-lost"},
		{"POST", "", "replaced ok", "replaced"},
		{"POST", "", "standby EOF ok", "EOF"},
		{"POST", "k", "EOF refused attempt-ended ok", "done"},
		{"POST", "k", "leader-lost standby", "leader-lost"},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := New("http://weir")
			api.http = &http.Client{Transport: new(scripted(strings.Fields(c.steps)))}
			api.RetryFailovers()
			var got string
			if err := api.Do(t.Context(), c.method, "/", http.Header{"Idempotency-Key": {c.key}}, strings.NewReader(`"done"`), &got); err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%+v: got %s", c, got)
			}
		})
	}
}
