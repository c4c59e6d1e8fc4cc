package deploy

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyWebhooksAcceptTheOriginOfAnEventSender(t *testing.T) {
	for _, c := range []struct {
		path, origin string
		refused      bool
	}{
		{"/n/red/hooks/job/h", "events.example", false},
		{"/hooks/job/h", "https://events.example", true},
		{"/hooks/job/h", "null", true},
		{"/v1/jobs/hooks/a/b", "events.example", true},
	} {
		request, response := httptest.NewRequest(http.MethodPost, c.path, nil), httptest.NewRecorder()
		request.Header.Set("Origin", c.origin)
		sameOrigin(http.NotFoundHandler()).ServeHTTP(response, request)
		if (response.Code == http.StatusForbidden) != c.refused {
			t.Errorf("%+v: status %d", c, response.Code)
		}
	}
}
