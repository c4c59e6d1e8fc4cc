package jobmanager

import (
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

type (
	// ShadowDiff lists how two versions differ.
	ShadowDiff = statequery.ShadowDiff
	// ShadowDifference is one state, or one kind of output, in which a key differs.
	ShadowDifference = statequery.ShadowDifference
)

// IsShadowJob reports whether a name is that of a job which only its shadow may change.
func IsShadowJob(name string) bool { return shadow.IsFork(name) }
