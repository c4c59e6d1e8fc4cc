package plain

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/window"
)

// countLate counts the late messages of a batch.
func countLate(s *scope.Scope, b *batch.Batch) {
	for i := range b.Len {
		if countsAsLate(s, &b.Messages[i]) {
			s.Late++
		}
	}
}

// uncountLate reverts countLate for a message that did not run, and will join another batch.
func uncountLate(s *scope.Scope, m *functions.Message) {
	if s.Late > 0 && countsAsLate(s, m) {
		s.Late--
	}
}

// countsAsLate excludes ordered messages, retries, firings, final passes, and an address's messages to itself.
func countsAsLate(s *scope.Scope, m *functions.Message) bool {
	return m.Time <= s.Watermark(m.Target) && s.Plan.Functions[m.Target].EventTime != nil && functions.Ext(m.Ext, tags.InOrder) == nil &&
		m.Attempts == 0 && m.Kind != functions.KindMigrate && (m.Sender != m.Target || string(m.SenderKey) != string(m.Key)) &&
		(s.Plan.Functions[m.Target].Windows == nil || !firings.IsFiring(m)) &&
		firings.Chains{Scope: s}.MarkOf(m).Stage != window.Pass
}
