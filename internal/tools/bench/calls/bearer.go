package calls

import "net/http"

// Bearer is a transport that sends a token.
type Bearer struct {
	*http.Transport
	Token string
}

// RoundTrip modifies the request, because a copy would count toward the cost of authentication.
func (b Bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Authorization", "Bearer "+b.Token)
	return b.Transport.RoundTrip(r)
}

// Authorize sends a token with every later call. Call it at most once.
func (l *Load) Authorize(token string) {
	for _, c := range l.connections {
		c.client.Transport = Bearer{c.client.Transport.(*http.Transport), token}
	}
}
