// Package statefun tests the weir binary with functions on StateFun's unmodified Python, JavaScript
// and Java SDKs. Run it with make test-statefun, which installs them.
package statefun
