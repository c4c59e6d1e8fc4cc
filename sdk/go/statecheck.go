package weir

import (
	"bytes"
	"errors"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// checkWith lets a deployment test the stored values of a slot's state against its codec.
func checkWith[T any](slot int, codec Codec[T]) {
	switch any(codec).(type) {
	case intCodec, stringCodec, bytesCodec: // the same in every version
		return
	}
	registered.states[slot-1].decode = func(stored []byte) error {
		_, err := codec.Parse(bytes.Clone(stored))
		return err
	}
}

// describeChecks appends the checksState field if a stored value could fail to decode or migrate.
func (r *registry) describeChecks(b []byte) []byte {
	if len(r.migrations) > 0 || slices.ContainsFunc(r.states, func(d declared) bool { return d.decode != nil }) {
		return append(b, `,"checksState":true`...)
	}
	return b
}

// checkOrServe is the handler of a new instance. An instance gets either only checks or none, so
// after the first ordinary message, no message pays for the distinction.
func checkOrServe(c *Call, value []byte) error {
	if c.pass.Kind() != abi.KindCheck {
		c.serving, c.handle = true, c.function.call
		return c.handle(c, value)
	}
	if c.pass.Untyped() {
		return checkValues(c)
	}
	for _, i := range c.function.maps {
		if state := &registered.states[i]; state.name == string(c.pass.Type()) {
			return state.check(value)
		}
	}
	return nil
}

// checkValues decodes and migrates the value states of the current key.
func checkValues(c *Call) error {
	for _, i := range c.function.states {
		if s := c.slot(1 + i); s.Present {
			if err := registered.states[i].check(s.value); err != nil {
				return err
			}
		}
	}
	if len(c.function.moves) == 0 {
		return nil
	}
	return c.function.call(c, nil) // stops before the handler
}

func (d *declared) check(stored []byte) error {
	if d.decode == nil {
		return nil
	}
	if err := d.decode(stored); err != nil {
		return errors.New("state " + quoted(d.name) + ": " + err.Error())
	}
	return nil
}
