// Package abi defines the binary interface between the Weir host and a WASM guest: how a batch of
// messages enters a module, and how their effects are returned. It is for SDK authors.
//
// The host encodes a [Batch] and decodes a [Result]. The guest uses a [Reader] and a [Writer], or a
// [Pass], which combines them. Decoders accept untrusted input without panicking, reading out of
// bounds or looping. They return views: slices of the input that are valid as long as it is. The
// package imports only the standard library.
//
// The specification is docs/internals/abi.md, which "weir help abi" prints.
package abi
