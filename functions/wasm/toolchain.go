package wasm

import (
	"bytes"
	"go/version"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

// goToolchain returns the version of Go that the "producers" section names, or "".
func (m *module) goToolchain() string {
	_, rest, _ := bytes.Cut(m.producers, []byte("\x02Go"))
	if len(rest) == 0 || int(rest[0]) >= min(len(rest), 0x80) {
		return ""
	}
	return string(rest[1:][:rest[0]])
}

// unknownGo returns functions.Description.UnknownGo. SDKs 0.2.0 and 0.3.0 assume Go 1.26.
func (m *module) unknownGo(d *functions.Description) string {
	release := version.Lang(m.goToolchain())
	if d.ChecksGo || !slices.Contains(d.Features, abi.FeatureValues) || version.Compare(release, "go1.26") <= 0 {
		return ""
	}
	return release
}
