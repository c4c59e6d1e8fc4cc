package deadletter

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Home returns the key group that stores a ledger. A ledger keeps the number of the group that
// created it, even if the job now has fewer groups.
func Home(ledger functions.KeyGroup, groups int) functions.KeyGroup {
	return functions.GroupOf(uint64(ledger), groups)
}

// Displaced reports whether a checkpoint has a ledger whose own key group no longer exists.
func Displaced(m *checkpoint.Manifest) bool {
	return slices.ContainsFunc(m.Letters, func(c checkpoint.LetterCount) bool { return int(c.Group) >= m.KeyGroups })
}

// LedgerOf returns the ledger that an entry of State belongs to, given the entry's key.
func LedgerOf(key string) (functions.KeyGroup, bool) {
	if digits, ok := strings.CutPrefix(key, "ledger-"); ok {
		n, err := strconv.ParseUint(digits, 10, 16)
		return functions.KeyGroup(n), err == nil
	}
	name, _, _ := strings.Cut(key, "/")
	ref, ok := ParseRef(name)
	return ref.Group, ok
}
