package access

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/weir-run/weir/functions"
)

// checkTimeout limits how long a provider can delay a deployment.
const checkTimeout = 3 * time.Second

// placeholderIssuer matches the domains that RFC 2606 reserves for examples, which have no provider.
var placeholderIssuer = regexp.MustCompile(`^https://([^/]+\.)?example\.(com|net|org)(/|$)`)

// ProviderWarnings fetches the keys of a job's provider, and reports why its users could not sign in.
// That is no error, so that a provider's outage does not block deployments.
func (c EndUserConfig) ProviderWarnings(ctx context.Context, job *functions.Job) []string {
	auth := job.HTTP.Auth
	if auth.Issuer == "" || auth.KeysURL == "" && placeholderIssuer.MatchString(auth.Issuer) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	keys, err := c.Verifier(job.Namespace, job.Name, auth).keys.fetch(ctx)
	switch {
	case err != nil:
		return []string{fmt.Sprintf("cannot fetch the issuer's keys, so its users get 503: %.300q; "+
			"check http.auth.issuer and http.auth.keysUrl (weir help identity-providers)", err.Error())}
	case keys.empty:
		return []string{"the issuer publishes no public keys, so its users get 401; " + useAsymmetricKeys}
	}
	return nil
}
