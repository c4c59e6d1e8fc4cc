package api

import "github.com/weir-run/weir/statestore/checkpoint"

// AcceptedPair is two fields that an operator has declared unrelated, so that they pause no run of a workflow.
type AcceptedPair struct {
	Workflow  string `json:"workflow"`
	Ignored   string `json:"ignored"`
	Defaulted string `json:"defaulted"`
}

// AcceptedPairs returns the pairs of a manifest, which may be nil.
func AcceptedPairs(m *checkpoint.Manifest) (pairs []AcceptedPair) {
	for i := 0; m != nil && i < len(m.Accepted); i++ {
		p := m.Accepted[i]
		pairs = append(pairs, AcceptedPair{p.Workflow.String(), p.Ignored, p.Defaulted})
	}
	return pairs
}
