//go:build !purego

package values

const hasVectors = true

// See vector_other.go for the contracts of these functions, and BenchmarkEvent for their effect.

//go:noescape
func copyPlain(to, from *byte, n int) int

//go:noescape
func copyVerbatim(to, from *byte, n int) int

//go:noescape
func matchSimple(steps []gapStep, s *byte, i, limit int) (done, end int)

//go:noescape
func parseSimple(p *flatParser)
