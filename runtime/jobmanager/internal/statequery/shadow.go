package statequery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
)

const (
	// maxDifferences and maxShownBytes bound the memory of a comparison.
	maxDifferences = 1000
	maxShownBytes  = 1 << 10
)

// ShadowDiff lists how the two forks of a shadow differ.
type ShadowDiff struct {
	DifferingKeys int                `json:"differingKeys" doc:"Number of keys with a difference, counted per function. It is exact even if the list is truncated."`
	Truncated     bool               `json:"truncated" doc:"True if there are more than 1,000 differences."`
	Differences   []ShadowDifference `json:"differences" doc:"Sorted by function and key."`
}

// ShadowDifference is one state, or one kind of output, in which a key differs.
type ShadowDifference struct {
	Function string `json:"function"`
	Key      string `json:"key"`
	KeyBytes []byte `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Kind     string `json:"kind" enum:"state,output,dead-letters,calls"`
	State    string `json:"state,omitempty" doc:"Name of the state, if the kind is state."`
	Live     string `json:"live,omitempty" doc:"Result of the live version, as up to 1 KiB of text around the first difference. Absent if there is none."`
	Shadow   string `json:"shadow,omitempty" doc:"Result of the new version, in the same form."`
}

// DiffForks compares the state and the output digests of a shadow's forks.
func DiffForks(ctx context.Context, baseline, candidate *Snapshot, types map[functions.StateKey]string) (ShadowDiff, error) {
	diff := ShadowDiff{Differences: []ShadowDifference{}}
	// compare yields one key group at a time, so only the current group's keys must be remembered.
	seen, current := map[[2]string]bool{}, functions.KeyGroup(0)
	_, err := compare(ctx, baseline, candidate, types, canonicalState(baseline, candidate), func(v ValueDiff) bool {
		d, differs := shadowDifference(&v)
		if !differs {
			return true
		}
		if v.group != current {
			current = v.group
			clear(seen)
		}
		if address := [2]string{d.Function, d.Key}; !seen[address] {
			seen[address] = true
			diff.DifferingKeys++
		}
		if diff.Truncated = len(diff.Differences) == maxDifferences; !diff.Truncated {
			d.Live, d.Shadow = excerpts(d.Live, d.Shadow)
			diff.Differences = append(diff.Differences, d)
		}
		return true
	})
	slices.SortStableFunc(diff.Differences, func(a, b ShadowDifference) int {
		return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.Key, b.Key))
	})
	return diff, err
}

func shadowDifference(v *ValueDiff) (d ShadowDifference, differs bool) {
	d = ShadowDifference{Function: v.Function, Key: v.Key, KeyBytes: v.Bytes}
	kind, isDigest := shadow.KindOf(v.State)
	if !isDigest {
		d.Kind, d.State, d.Live, d.Shadow = "state", v.State, valueText(v.Before), valueText(v.After)
		return d, true
	}
	before, after := digestOf(v.Before), digestOf(v.After)
	d.Kind, d.Live, d.Shadow = string(kind), digestText(before), digestText(after)
	if d.Live == d.Shadow {
		d.Shadow += " (an earlier one, or a part that is not shown, differs)"
	}
	return d, !before.Equal(after)
}

func digestOf(value any) shadow.Digest {
	stored, _ := value.([]byte) // nil if absent
	return shadow.DecodeDigest(stored)
}

func digestText(d shadow.Digest) string {
	if d.Count == 0 {
		return ""
	}
	return fmt.Sprintf("%d, last: %s", d.Count, d.Last)
}

func valueText(value any) string {
	if value == nil {
		return ""
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err.Error()
	}
	return strings.TrimSpace(text.String())
}

// excerpts shortens two texts to the part in which they first differ.
func excerpts(a, b string) (string, string) {
	if max(len(a), len(b)) <= maxShownBytes {
		return a, b
	}
	common := 0
	for common < min(len(a), len(b)) && a[common] == b[common] {
		common++
	}
	const leadBytes = 128
	start := max(common-leadBytes, 0)
	cut := func(text string) string {
		end := min(start+maxShownBytes, len(text))
		part := strings.ToValidUTF8(text[start:end], "")
		if start > 0 {
			part = "…" + part
		}
		if end < len(text) {
			part += "…"
		}
		return part
	}
	return cut(a), cut(b)
}
