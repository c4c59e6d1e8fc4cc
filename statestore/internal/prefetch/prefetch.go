//go:build amd64 || arm64

package prefetch

// All starts to fetch the cache line of each address, which may be nil. It has no visible effect.
//
//go:noescape
func All(places []*byte)
