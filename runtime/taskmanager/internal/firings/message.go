// Package firings follows the results of windows through a task. Any kind of function can pass one
// on, so these rules are below package effects, and the window driver is above it.
package firings

import (
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// LetterBytes limits the firing that a dead letter contains. It is half of Kafka's default record
// limit.
const LetterBytes = 512 << 10

// AddsToPane reports whether a message for a window function goes to its default handler.
func AddsToPane(m *functions.Message) bool {
	return m.Kind != functions.KindMigrate && abi.PseudoHeader(m.Ext, abi.HeaderHandler) == nil
}

// IsFiring reports whether a message for a window function goes to its fire handler.
func IsFiring(m *functions.Message) bool { return hasHandler(m, abi.HandlerFire) }

// IsLate reports whether a message for a window function goes to its late handler.
func IsLate(m *functions.Message) bool { return hasHandler(m, abi.HandlerLate) }

func hasHandler(m *functions.Message, name string) bool {
	return string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)) == name
}

// KeptID returns the ID of the kept firing that m refers to, or 0.
func KeptID(m *functions.Message) int64 {
	text := abi.PseudoHeader(m.Ext, deadletter.HeaderKept)
	if text == nil || !IsFiring(m) {
		return 0
	}
	id, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || id < 1 || id > window.MaxKeptID {
		return 0
	}
	return id
}
