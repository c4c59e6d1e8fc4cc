package httpio

import "testing"

func TestWebhookSendersPassTheOriginCheckButBrowsersDoNot(t *testing.T) {
	for _, c := range []struct {
		path, origin string
		allowed      bool
	}{
		{"/n/red/hooks/job/h", "events.example", true},
		{"/hooks/job/h", "https://events.example", false},
		{"/hooks/job/h", "null", false},
		{"/in/hooks/job/h", "events.example", false},
	} {
		r := request{host: "localhost", path: c.path, origin: c.origin}
		if problem := r.foreignOrigin(); (problem == nil) != c.allowed {
			t.Errorf("%+v: %v", c, problem)
		}
	}
}

func TestWebhookHandshakeIsASynchronousReadOnlyCall(t *testing.T) {
	for _, c := range []struct {
		method, header string
		handshake      bool
	}{{"OPTIONS", "WebHook-Request-Origin", true}, {"POST", "Webhook-Challenge", true}, {"POST", "WebHook-Request-Origin", false}} {
		r := request{method: c.method, path: "/hooks/job/h"}
		r.addHeader([]byte(c.header), []byte("x"))
		if call, problem := r.call(); problem != nil || call.ReadOnly != c.handshake || call.Async == c.handshake {
			t.Errorf("%+v: %+v, %v", c, call, problem)
		}
	}
}
