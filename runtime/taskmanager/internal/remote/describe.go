package remote

import (
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
)

// Describe asks the service which states the function of m declares, and calls done in a later Turn.
// The request has neither states nor messages, so the SDK lists every state as missing and runs nothing.
func (d *Dispatcher) Describe(m *functions.Message, done func(statefun.Schema, error) error) error {
	f := d.functionOf(m)
	if f == nil {
		return done(nil, errors.New("no endpoint in the job's current version has the function"))
	}
	d.request.Reset(d.protocolAddress(m.Target, m.Key))
	if f.endpoint.extended() {
		d.request.Extend(nil, nil, 0)
		d.request.Announce(statefun.Terms{Types: f.types})
	}
	d.start(&call{address: &address{function: f, key: m.Key}, request: d.request.Bytes(), described: done})
	return nil
}

func (d *Dispatcher) completeDescribe(c *call) error {
	var schema statefun.Schema
	f, err := c.address.function, c.err
	if err == nil {
		err = d.decode(c)
	}
	if err == nil && d.response.Incomplete {
		schema, err = schema.Register(d.response.Missing)
	}
	if err != nil {
		err = errors.New(f.endpoint.describe(f.text, err))
	}
	return c.described(schema, err)
}
