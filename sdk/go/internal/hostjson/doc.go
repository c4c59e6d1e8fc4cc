// Package hostjson is encoding/json with the scanning and formatting done by the host.
//
// A Codec describes the memory layout of a Go type to the host, which then reads and writes values
// in place. For strings, slices, maps and pointers the host allocates from pools: zeroed Go
// arrays of the element type, which are never reused. A decoded value can therefore be changed and
// kept like any other. The host writes pointers without write barriers. That is safe because it
// overwrites only zeros, and the targets stay reachable through pointers that Go code wrote.
//
// Types with their own marshalers come back as patches that the guest completes. If the
// host declines a value or a patch fails, encoding/json converts the whole value again, so errors
// are exactly its errors. Outside a module, with TinyGo, and with an untested release of Go,
// encoding/json does all the work.
package hostjson
