package abi

import (
	"strconv"
	"strings"
)

// Edition selects the behavior that a module was written for. The zero value behaves as [Edition1].
//
// Each difference between editions is a method, and code calls that method instead of comparing
// numbers. weir help editions describes the differences.
type Edition int

// The editions that this release supports.
const (
	Edition1 Edition = 1 // of a module that declares none
	Edition2 Edition = 2
	Edition3 Edition = 3

	LatestEdition = Edition3
)

// ExactJSON reports whether a value that JSON would change is kept exactly or fails.
func (e Edition) ExactJSON() bool { return e >= Edition2 }

// RefusesLoss reports whether a version that would lose stored values or pending messages is refused,
// instead of deployed with a warning.
func (e Edition) RefusesLoss() bool { return e >= Edition3 }

// CountsFiringsOnce reports whether chained windows count the repeated firings of a window once.
func (e Edition) CountsFiringsOnce() bool { return e >= Edition2 }

// KeepsLateRecords reports whether the records that a window drops as late are kept for recovery.
func (e Edition) KeepsLateRecords() bool { return e >= Edition2 }

// SharesStateQuota reports whether an end user with many stored responses is refused before the
// state quota is reached.
func (e Edition) SharesStateQuota() bool { return e >= Edition2 }

// ScopesCancellation reports whether a cancelled workflow run can make steps only in a shield. Handlers,
// conditions and compensations depend on that.
func (e Edition) ScopesCancellation() bool { return e >= Edition2 }

// RestartsChildren reports whether each call of a child workflow starts a new run.
func (e Edition) RestartsChildren() bool { return e >= Edition2 }

// KeepsSeenSignals reports whether a signal stays with the branch that received it, even if that branch has
// lost a race.
func (e Edition) KeepsSeenSignals() bool { return e >= Edition3 }

// ContinuesAfterHandlers reports whether a run that continues as new must take its input after its running
// handlers have finished.
func (e Edition) ContinuesAfterHandlers() bool { return e >= Edition3 }

// ChecksRepairs reports whether a repaired run pauses before every request or child that its plan lacks.
func (e Edition) ChecksRepairs() bool { return e >= Edition3 }

// QueuesScheduledRuns reports whether a schedule's default overlap policy makes a workflow's run wait for
// the previous one.
func (e Edition) QueuesScheduledRuns() bool { return e >= Edition2 }

// ExtendsCalls reports whether a module may fetch URLs, stream responses and cancel service calls.
func (e Edition) ExtendsCalls() bool { return e >= Edition2 }

// KeepsOwnKeys reports whether each request of a workflow has a new Idempotency-Key, unless the code
// sets one, which is always sent as written. In older editions, a fetch can get the key of another.
func (e Edition) KeepsOwnKeys() bool { return e >= Edition3 }

// StrictOutcomes reports whether status 500 and a deleted callee leave a call's outcome unknown, and
// whether a fetch with an unknown outcome fails even if its last attempt got a response.
func (e Edition) StrictOutcomes() bool { return e >= Edition3 }

// KeepsCode reports whether a workflow run that a module cannot replay stays on its earlier module.
// Otherwise such a run prevents the deployment.
func (e Edition) KeepsCode() bool { return e >= Edition3 }

// ScalesScriptFuel reports whether a TypeScript call gets a multiple of the module's time limit.
func (e Edition) ScalesScriptFuel() bool { return e >= Edition3 }

// RetriesAtOnce reports whether a retry.backoff of 0 means no delay. Otherwise it means maxBackoff.
func (e Edition) RetriesAtOnce() bool { return e >= Edition3 }

// Includes reports whether a module can follow the rules of a workflow run that started in an edition.
func (e Edition) Includes(run Edition) bool { return max(e, Edition1) >= run }

// EditionSetting is the setting in which a workflow run records the edition that it started in,
// unless that is the first.
const EditionSetting = ":edition"

const editionPrefix = "edition-"

// Feature returns the ABI feature that declares an edition after the first. The declaration is a
// feature so that a server without that edition refuses the module.
func (e Edition) Feature() string { return editionPrefix + strconv.Itoa(int(e)) }

// EditionOf returns the edition that a module's features declare. It may exceed [LatestEdition].
func EditionOf(features []string) Edition {
	edition := Edition1
	for _, feature := range features {
		if digits, ok := strings.CutPrefix(feature, editionPrefix); ok {
			if n, err := strconv.Atoi(digits); err == nil {
				edition = max(edition, Edition(n))
			}
		}
	}
	return edition
}
