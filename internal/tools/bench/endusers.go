package main

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/internal/testenv/issuer"
	"github.com/weir-run/weir/internal/tools/bench/calls"
)

const endUserPolicy = `{auth: {issuer: %q, audience: %s}, rateLimit: {requests: 1000000}, rules: {bench/hit: 'key.startsWith(claims.sub)'}}`

// endUsers compares an open job with one that checks an RS256 token, a rule and a rate limit. Each of
// the 64 connections is a user with its own keys.
func (b *bench) endUsers(ctx context.Context) error {
	provider := issuer.Start()
	defer provider.Close()
	var loads [2]*calls.Load
	for i, policy := range []string{"", fmt.Sprintf(endUserPolicy, provider.URL, issuer.Audience)} {
		j := job{name: "users", parallelism: 2, interval: "auto", http: policy}
		s, err := b.server(ctx, numbered(j.name, i))
		if err != nil {
			return err
		}
		defer b.end(s)
		if err := b.deploy(ctx, s, j); err != nil {
			return err
		}
		loads[i] = calls.New(j.name, 64, invokeKeys, func(key string) string { return s.DataPlane + j.path("hit", key) })
		defer loads[i].Close()
	}
	loads[1].AuthorizeEach(func(keyPrefix string) string {
		return provider.Token(keyPrefix, map[string]any{"email": keyPrefix + "@example.com", "scope": "openid profile email", "roles": []string{"customer"}})
	})
	return b.throughputLoss(ctx, loads, "end-user authentication", "<= 10")
}
