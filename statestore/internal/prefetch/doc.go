// Package prefetch has the processor fetch many places of memory at once, which would else be waited for one after the other.
//
// Places are gathered first and fetched in one burst. In a virtual machine a prefetch waits for its page to be looked up, so that one between other work
// gains nothing; but unlike a load it does not wait for its data too, and more are under way. With ten million keys BenchmarkEngine of runtime/taskmanager takes a
// twentieth less than with gathered loads.
package prefetch
