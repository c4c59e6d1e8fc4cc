package weir

import (
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Step registers a stateless step, which module.yaml can list under the steps of an ingress. Call
// it from init.
//
// fn passes any number of values to its [Collector]. It may also send messages
// and write to egresses. [Call.Key] is the record's key, which may be empty. If a step fails, the
// original record has no effects and becomes a dead letter.
func Step[T any](name string, fn func(*Call, T, Collector) error) {
	Handle(name, func(c *Call, in T) error { return fn(c, in, Collector{c}) }, Stateless)
	registered.function(name).step = true
	registered.require(abi.FeatureSteps)
}

// MapStep registers a step that replaces each value and keeps its key.
func MapStep[T, U any](name string, fn func(T) (U, error)) {
	Step(name, func(c *Call, in T, out Collector) error {
		v, err := fn(in)
		if err == nil {
			collect(out, c.Key(), v)
		}
		return err
	})
}

// FlatMapStep registers a step that replaces each value with any number of values of the same key.
func FlatMapStep[T, U any](name string, fn func(T) ([]U, error)) {
	Step(name, func(c *Call, in T, out Collector) error {
		all, err := fn(in)
		for _, v := range all {
			collect(out, c.Key(), v)
		}
		return err
	})
}

// FilterStep registers a step that passes a value on unchanged if keep returns true.
func FilterStep[T any](name string, keep func(T) bool) {
	Step(name, func(c *Call, in T, out Collector) error {
		if keep(in) {
			out.CollectBytes(c.Key(), c.Value())
		}
		return nil
	})
}

// collect encodes v in the way that Handle decodes its type.
func collect[T any](out Collector, key string, v T) {
	switch p := any(&v).(type) {
	case *int64:
		out.Collect(key, *p)
	case *string:
		out.CollectString(key, *p)
	case *[]byte:
		out.CollectBytes(key, *p)
	default:
		out.CollectJSON(key, v)
	}
}

// Collector takes the output of a step. It is valid until the step returns.
type Collector struct{ call *Call }

// Collect passes n to the next step or, from the last step, to the ingress's targets.
func (o Collector) Collect(key string, n int64) { o.call.Send("", key, n) }

// CollectString is like Collect for a string.
func (o Collector) CollectString(key, s string) { o.call.SendString("", key, s) }

// CollectBytes is like Collect for bytes. It copies value.
func (o Collector) CollectBytes(key string, value []byte) { o.call.SendBytes("", key, value) }

// CollectJSON is like Collect but encodes v as JSON. An encoding error fails the invocation.
func (o Collector) CollectJSON(key string, v any) { o.call.SendJSON("", key, v) }

// EmitWatermark declares that the record's partition has no more records up to and including t. It
// has an effect only if the ingress's watermark strategy is punctuated.
func (o Collector) EmitWatermark(t time.Time) {
	o.call.pass.Op(&abi.Op{Kind: abi.Punctuate, Delay: eventMillis(o.call, t)})
}
