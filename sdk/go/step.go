package weir

import (
	"errors"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Step registers a stateless step, which module.yaml can list under the steps of an ingress. Call
// it from init.
//
// fn passes any number of values on with [Call.Output] and its variants. It may also send messages
// and write to egresses. [Call.Key] is the record's key, which may be empty. If a step fails, the
// original record has no effects and becomes a dead letter.
func Step[T any](name string, fn func(*Call, T) error) {
	Handle(name, fn, Stateless)
	registered.function(name).step = true
	registered.require(abi.FeatureSteps)
}

// MapStep registers a step that replaces each value and keeps its key.
func MapStep[T, U any](name string, fn func(T) (U, error)) {
	Step(name, func(c *Call, in T) error {
		out, err := fn(in)
		if err == nil {
			output(c, out)
		}
		return err
	})
}

// FlatMapStep registers a step that replaces each value with any number of values of the same key.
func FlatMapStep[T, U any](name string, fn func(T) ([]U, error)) {
	Step(name, func(c *Call, in T) error {
		all, err := fn(in)
		for _, out := range all {
			output(c, out)
		}
		return err
	})
}

// FilterStep registers a step that passes a value on unchanged if keep returns true.
func FilterStep[T any](name string, keep func(T) bool) {
	Step(name, func(c *Call, in T) error {
		if keep(in) {
			c.OutputBytes(c.Key(), c.Value())
		}
		return nil
	})
}

// output encodes v in the way that Handle decodes its type.
func output[T any](c *Call, v T) {
	switch p := any(&v).(type) {
	case *int64:
		c.Output(c.Key(), *p)
	case *string:
		c.OutputString(c.Key(), *p)
	case *[]byte:
		c.OutputBytes(c.Key(), *p)
	default:
		c.OutputJSON(c.Key(), v)
	}
}

// Output passes n to the next step or, from the last step, to the ingress's targets.
func (c *Call) Output(key string, n int64) { inStep(c).Send("", key, n) }

// OutputString is like Output for a string.
func (c *Call) OutputString(key, s string) { inStep(c).SendString("", key, s) }

// OutputBytes is like Output for bytes. It copies value.
func (c *Call) OutputBytes(key string, value []byte) { inStep(c).SendBytes("", key, value) }

// OutputJSON is like Output but encodes v as JSON. An encoding error fails the invocation.
func (c *Call) OutputJSON(key string, v any) { inStep(c).SendJSON("", key, v) }

// EmitWatermark declares, from a step, that the record's partition has no more records up to and
// including t. It has an effect only if the ingress's watermark strategy is punctuated.
func (c *Call) EmitWatermark(t time.Time) {
	inStep(c).pass.Op(&abi.Op{Kind: abi.Punctuate, Delay: eventMillis(c, t)})
}

var errNoStep = errors.New("only a step can output values or emit watermarks; register it with weir.Step")

func inStep(c *Call) *Call {
	if !c.function.step {
		c.fail(errNoStep)
	}
	return c
}
