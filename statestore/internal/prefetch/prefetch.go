//go:build amd64 || arm64

package prefetch

// All begins to fetch the line of the cache of each place, and changes nothing that a program can see. A place may be nil.
//
//go:noescape
func All(places []*byte)
