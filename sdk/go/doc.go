// Package weir is the Go SDK for stateful functions. A module registers its functions in init. Weir
// calls a function with a message and the state of the message's key.
//
//	var count = weir.Int64("count")
//
//	func init() {
//		weir.Edition(3)
//		weir.Handle("example/counter", func(c *weir.Call, add int64) error {
//			n := count.Get(c) + add
//			count.Set(c, n)
//			c.Egress("counts").Put(c.Key(), n)
//			return c.Reply(n)
//		})
//	}
//
//	func main() {}
//
// Test functions with package weirtest. Build a module with "weir build", or with:
//
//	GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -o counter.wasm .
//
// # Effects
//
// An invocation's effects (state changes, messages, output records and the reply) are atomic. If
// the handler returns an error or panics, none of them apply. Earlier invocations are not affected.
//
// # Rules for handlers
//
// Keep data in declared states, not in package variables: Weir may replay a batch or replace an
// instance at any time. Do not start goroutines.
//
// Keys, headers and []byte values point into the SDK's buffers and are valid only until the handler
// returns. Use [strings.Clone] or [bytes.Clone] to keep them longer.
//
// Prefer [Call.Now] and [Call.Rand], which tests can control. time.Now, math/rand and crypto/rand
// also work. A replayed invocation sees a different time and different random numbers.
//
// # Workflows
//
// A workflow is a function that can wait for calls, timers and signals; see [HandleWorkflow].
//
// # Values
//
// A handler's argument is an int64, a string, a []byte, or any other type decoded from JSON. An
// int64 is decimal text and a string is its bytes, unless the message has the StateFun type
// io.statefun.types/long, int or string. A value that cannot be decoded fails the invocation with
// [abi.CodeValue].
//
// Methods without a suffix take an int64. The others name their type: Send, SendString, SendBytes
// and SendJSON.
package weir
