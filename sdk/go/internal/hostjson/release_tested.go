//go:build !go1.28 && (go1.27 || !goexperiment.jsonv2) && !tinygo

package hostjson

// testedRelease reports whether this package was tested with the runtime and the encoding/json that
// it is compiled with. If not, encoding/json does all the work. See docs/internals/go-releases.md.
const testedRelease = true
