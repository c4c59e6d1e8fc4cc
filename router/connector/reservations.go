package connector

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

const reservationTimeout = 15 * time.Second

func ingressWith(s *functions.ConnectorSettings) functions.Connector {
	return (&functions.Ingress{ID: s.ID, Settings: s}).Connector()
}

// Reserves reports whether the Connector of an ingress has a Release.
func (e Env) Reserves(in *functions.Ingress) bool {
	kind, err := in.Connector().Declaration()
	return err == nil && owner(kind) != nil && owner(kind).Release != nil
}

// Retention calls Connector.Retention.
func (e Env) Retention(ctx context.Context, r router.Reservation) (router.Retention, error) {
	c, v, err := e.bind(ingressWith(r.Ingress))
	if err != nil {
		return router.Retention{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, reservationTimeout)
	defer cancel()
	retention, err := c.Retention(ctx, e, r)
	return retention, v.redact(err)
}

// Release calls Connector.Release, which may also resolve the secrets of the successor.
func (e Env) Release(ctx context.Context, r router.Reservation, successor *functions.ConnectorSettings) error {
	c, v, err := e.bind(ingressWith(r.Ingress))
	if err != nil {
		return err
	}
	if successor != nil {
		v.declared = append(v.declared, ingressWith(successor).Dependencies()...)
	}
	ctx, cancel := context.WithTimeout(ctx, reservationTimeout)
	defer cancel()
	return v.redact(c.Release(ctx, e, r, successor))
}
