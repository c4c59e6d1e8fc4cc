package calls

import (
	"fmt"
	"net/http"
)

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
func (l *Load) Authorize(token string) { l.AuthorizeEach(func(string) string { return token }) }

// AuthorizeEach is like Authorize with a token per connection, given the prefix of its keys.
func (l *Load) AuthorizeEach(token func(keyPrefix string) string) {
	for i, c := range l.connections {
		c.client.Transport = Bearer{c.client.Transport.(*http.Transport), token(fmt.Sprintf("%s-%d-", l.name, i))}
	}
}
