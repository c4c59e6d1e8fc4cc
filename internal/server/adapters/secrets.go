package adapters

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
)

// secrets returns the resolver for a cluster that Set.cluster has returned. TLS and SASL may
// each come from the server or from the job. A reference is unrestricted only if the server's
// settings contain it and the job's do not.
func (a *Set) secrets(c functions.Cluster) kafkaio.Secrets {
	return func(ref string) (string, error) {
		inTLS, inSASL := slices.Contains(c.TLS.References(), ref), slices.Contains(c.SASL.References(), ref)
		fromJob := inTLS && c.TLS != a.Broker.TLS || inSASL && c.SASL != a.Broker.SASL
		if (inTLS || inSASL) && !fromJob {
			return a.Secrets(ref)
		}
		return a.JobSecrets(ref)
	}
}

// checkSecrets resolves a cluster's credentials, so that a deployment fails before it connects.
func (a *Set) checkSecrets(c functions.Cluster) error {
	if c.SASL == nil {
		return nil
	}
	if _, err := c.SASL.Resolve(a.secrets(c)); err != nil {
		return &router.Problem{Type: "kafka-credentials", Title: "cannot resolve the Kafka credentials", Status: http.StatusUnprocessableEntity,
			Detail: fmt.Sprintf("%s: %v", c.Address, err), Docs: "docs/errors.md#kafka-credentials"}
	}
	return nil
}
