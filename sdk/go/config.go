package weir

import (
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// Setting is a value in the config section of module.yaml.
type Setting struct{ name, fallback string }

// Config declares a required setting; a job without it cannot be deployed. Call it in a
// package-level variable declaration.
func Config(name string) Setting { return declareSetting(name, "", false) }

// ConfigOr is like [Config] for a setting with a default.
func ConfigOr(name, fallback string) Setting { return declareSetting(name, fallback, true) }

func declareSetting(name, fallback string, optional bool) Setting {
	registered.require(abi.FeatureHTTP)
	b := appendQuoted(append(comma(registered.config, len(registered.config)), `{"name":`...), name)
	registered.config = append(b, `,"optional":`+strconv.FormatBool(optional)+`}`...)
	return Setting{name, fallback}
}

// Get returns the setting's value in the running version of the job.
func (s Setting) Get(c *Call) string {
	for size := 64; ; {
		value := make([]byte, size)
		if size = c.hostMaps().MapGet(0, abi.ConfigMap, bytesOf(s.name), value); size < 0 {
			return s.fallback
		}
		if size <= len(value) {
			return view(value[:size])
		}
	}
}
