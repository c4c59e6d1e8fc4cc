package connector

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Rewind calls Connector.Rewind, if the connector has it.
func (e Env) Rewind(ctx context.Context, in *functions.Ingress, to []router.Position) (*functions.Ingress, error) {
	c, v, err := e.bind(in.Connector())
	if err != nil || c.Rewind == nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	substitute, err := c.Rewind(ctx, e, in, to)
	return substitute, v.redact(err)
}

// Appends reports whether output that an egress gets twice may be a duplicate.
func (e Env) Appends(ctx context.Context, egress *functions.Egress) bool {
	c, _, err := e.bind(egress.Connector())
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	return err != nil || c.Appends == nil || c.Appends(ctx, e, egress)
}
