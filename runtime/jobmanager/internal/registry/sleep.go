package registry

import (
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Sleep records that a job has scaled to zero, and what wakes it. It applies only while the latest
// manifest is the final one of Attempt, so waking needs no new record.
type Sleep struct {
	Attempt uint64 `json:"attempt"`
	wire.Quiet
}

// PositionsOf returns where an ingress resumes.
func (s *Sleep) PositionsOf(ingress string) (positions []router.Position) {
	for _, p := range s.Positions {
		if p.Ingress == ingress {
			positions = append(positions, p)
		}
	}
	return positions
}
