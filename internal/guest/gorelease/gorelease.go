// Package gorelease lists the Go releases that Weir is tested with. Code that depends on Go's
// internals turns off for any other. docs/internals/go-releases.md says how to add one.
package gorelease

import (
	_ "embed"
	"go/version"
	"slices"
	"strings"
)

// tested has one toolchain for each release, oldest first. The Makefile reads it too.
//
//go:embed tested.txt
var tested string

// Toolchains returns a value of GOTOOLCHAIN for each tested release, oldest first.
func Toolchains() []string { return strings.Fields(tested) }

// Of returns the release of a toolchain, such as "go1.27" for "go1.27.5 X:nodwarf5". It returns ""
// for a development version.
func Of(toolchain string) string {
	name, _, _ := strings.Cut(toolchain, " ")
	if strings.Contains(name, "devel") {
		return ""
	}
	return version.Lang(name)
}

// Tested reports whether a toolchain belongs to a tested release.
func Tested(toolchain string) bool { return Of(Nearest(toolchain)) == Of(toolchain) }

// Nearest returns the tested toolchain of the same release or, if there is none, the newest.
func Nearest(toolchain string) string {
	all := Toolchains()
	if i := slices.IndexFunc(all, func(t string) bool { return Of(t) == Of(toolchain) }); i >= 0 {
		return all[i]
	}
	return all[len(all)-1]
}
