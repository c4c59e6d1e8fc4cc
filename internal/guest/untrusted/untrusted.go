// Package untrusted carries the setting --untrusted-tenants to the sandbox, outside its public API.
package untrusted

// Restrict applies the setting to a new *wasm.Engine, before its first use. Package wasm sets it.
var Restrict func(engine any)
